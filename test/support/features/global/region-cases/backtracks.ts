/** A region returns to data whose last record has left its history window, if a backtrack has shown that data since. */
import assert from 'node:assert/strict';
import { namedOf } from '../../../../../compute-node/cluster/io/volume-registers.ts';
import { changeRetention } from '../../../../../compute-node/timelines/pins/pins.ts';
import { pointOf } from '../../../../../compute-node/timelines/retained-state.ts';
import { rewind } from '../../../../../compute-node/timelines/rewind.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import type { ReadPoint } from '../../../../../src/log/run.ts';
import { isolate, type Region, read, write } from '../memory-regions.ts';
import { add, assertEqualPages, type Cases, PAGE, promote, regionsOf, replicate, when } from './steps.ts';

async function now(region: Region): Promise<ReadPoint> {
  const { log } = await region.open();
  return pointOf(log, log.vdl);
}

async function undoMistake(primary: Region, ...others: Region[]): Promise<void> {
  const [target, byte] = [await now(primary), await read(primary, PAGE)];
  await replicate(primary, 99, ...others);
  const reason = new TidemarkError('DEPOSED', 'backtracked');
  await rewind(primary.context, await primary.volumes.lookup('main'), target, reason);
  for (const other of others) {
    await when(async () => (await other.state()).stale !== null || (await read(other, PAGE)) === byte);
    assert.equal((await other.state()).stale, null);
  }
}

/** Lets everything before the present state leave the region's history window. */
async function expireHistory({ open, directory }: Region): Promise<void> {
  const { log } = await open();
  await changeRetention(directory.registers, namedOf(log), (current) => ({
    ...current,
    floor: log.vdl,
    pins: [],
  }));
}

export const BACKTRACKS: Cases = {
  async 'the regions repeat backtracks to the same data, each a history window after the last'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia']);
    await replicate(us, 2, eu, asia);
    for (let round = 0; round < 3; round += 1) {
      await undoMistake(us, eu, asia);
      for (const region of [us, eu, asia]) await expireHistory(region);
    }
    await us.global.switchover('main', 'eu');
    await undoMistake(eu, us, asia);
    await replicate(eu, 3, us, asia);
    await assertEqualPages(eu, ['us', 'asia']);
  },

  async 'a region that was added after a backtrack repeats the next ones'() {
    const { us, eu } = await regionsOf(['us', 'eu'], []);
    await undoMistake(us);
    await add(us, 'eu');
    await undoMistake(us, eu);
    await expireHistory(eu);
    await undoMistake(us, eu);
    await replicate(us, 3, eu);
    await assertEqualPages(us, ['eu']);
  },

  async 'a former primary region rejoins at a fork that only a backtrack has kept in its window'() {
    const { us, eu } = await regionsOf(['us', 'eu']);
    await replicate(us, 2, eu);
    const heal = isolate(eu);
    await undoMistake(us);
    await expireHistory(us);
    await write(us, 5, 5);
    await promote(eu, true);
    heal();
    await replicate(eu, 3, us);
    await assertEqualPages(eu, ['us']);
  },
};

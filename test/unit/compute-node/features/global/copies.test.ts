/** A cluster from images of one region's disks is started with that region's addresses of the others. */
import { afterEach, expect, it, vi } from 'vitest';
import { linkIdOf } from '../../../../../compute-node/features/global/sql/link-id.ts';
import { NEWEST_SQLITE_LEVEL, OLDEST_PEER_LEVEL } from '../../../../../src/level/levels.ts';
import {
  closeRegions,
  cut,
  POLLING,
  type Region,
  read,
  startCopy,
  twoRegions,
  UNOBSERVED,
  viewOf,
  write,
} from '../../../../support/features/global/memory-regions.ts';

const MAY_BE_COPY = /this cluster may be a copy/;
const EXCHANGE = { kind: 'exchange' } as const;

afterEach(closeRegions);

async function copyOf(name: 'us' | 'eu') {
  const { us, eu, add } = await twoRegions();
  await add();
  const replicate = async (byte: number): Promise<void> => {
    await write(us, 2, byte);
    await expect.poll(() => read(eu, 2), POLLING).toBe(byte);
  };
  await replicate(1);
  const copy = await startCopy({ us, eu }, { us, eu }[name]);
  const expectUndisturbed = async (): Promise<void> => {
    expect([(await us.state())?.phase, (await eu.state())?.phase]).toEqual(['primary', 'secondary']);
    await replicate(2);
  };
  return { us, eu, copy, expectUndisturbed };
}

/** Sends the region's view, as its next exchange would. */
async function exchange(from: Region, to: Region, sender: string | null = from.context.incarnation) {
  const request = { to: to.name, view: await viewOf(from), question: EXCHANGE };
  return to.global.respond('main', sender === null ? request : { ...request, sender });
}

async function dial(from: Region, to: Region, sender = from.context.incarnation) {
  const { pair, copy, primary } = await from.state();
  return to.global.findSqlServer('main', linkIdOf(pair, copy, primary), sender);
}

it("sends a secondary region's copy no commits, and lets it neither write nor become the primary region", async () => {
  const { us, eu, copy, expectUndisturbed } = await copyOf('eu');
  const log = vi.spyOn(us.context.logger, 'log');
  await copy.open();
  await expectUndisturbed();
  await expect(exchange(copy, us)).rejects.toThrow(MAY_BE_COPY);
  expect(await read(copy, 2)).toBe(1);
  expect(await dial(eu, us)).toBeNull();
  await expect(dial(copy, us)).rejects.toThrow(MAY_BE_COPY);
  await expect(copy.global.switchover('main', 'eu')).rejects.toThrow(MAY_BE_COPY);
  await copy.global.promote('main', { allowDataLoss: true, force: true, keyGap: 0 });
  await write(copy, 2, 9);
  await expect(exchange(copy, us)).rejects.toThrow(MAY_BE_COPY);
  await expectUndisturbed();
  expect(log.mock.calls.filter(([, text]) => text.includes('a copy of that cluster'))).toHaveLength(1);
  log.mockRestore();
});

it("lets a primary region's copy change no setting and no role, and end only its own replication", async () => {
  const { eu, copy, expectUndisturbed } = await copyOf('us');
  await write(copy, 2, 9);
  await copy.directory.settings.change((await copy.open()).log.volume, { concurrentTransactions: true });
  await expect(exchange(copy, eu)).rejects.toThrow(MAY_BE_COPY);
  await expect(copy.global.switchover('main', 'eu')).rejects.toThrow();
  await expect(copy.global.detach('main', false)).rejects.toThrow();
  expect(await copy.global.detach('main', true)).toMatchObject({ isOtherDetached: false });
  await write(copy, 2, 8);
  await copy.directory.createVolume('test', {});
  await expect(copy.global.add('test', { to: 'eu', maxLagMs: null }, UNOBSERVED)).rejects.toThrow(
    MAY_BE_COPY,
  );
  expect(await eu.directory.lookup('test')).toBeNull();
  const settings = await eu.directory.settings.read((await eu.open()).log.volume);
  expect(settings.concurrentTransactions).not.toBe(true);
  await expectUndisturbed();
});

it('refuses a copy while its original is unreachable, and a new compute node only that long', async () => {
  const { us, eu, copy } = await copyOf('eu');
  const next = eu.startNode(eu.regions);
  await eu.volumes.close();
  const heal = cut(us);
  await next.volumes.get('main');
  const successor = { ...eu, context: next.context, state: copy.state };
  for (const from of [copy, successor]) await expect(dial(from, us)).rejects.toThrow(/cannot check/);
  heal();
  expect(await dial(successor, us)).toBeNull();
  await expect(dial(copy, us)).rejects.toThrow(MAY_BE_COPY);
});

it('refuses a region that names no sender or is below the oldest level, and says how to upgrade it', async () => {
  const { us, eu, expectUndisturbed } = await copyOf('eu');
  const refusal = { code: 'UNSUPPORTED', nextStep: expect.stringContaining('tidemark upgrade') };
  await expect(exchange(eu, us, null)).rejects.toMatchObject(refusal);
  await expect(dial(eu, us, '')).rejects.toMatchObject(refusal);
  const level = vi.spyOn(eu.directory.level, 'inForce', 'get').mockReturnValue(OLDEST_PEER_LEVEL - 1);
  await expect(exchange(eu, us)).rejects.toMatchObject(refusal);
  await us.directory.createVolume('test', {});
  await expect(us.global.add('test', { to: 'eu', maxLagMs: null }, UNOBSERVED)).rejects.toMatchObject(
    refusal,
  );
  level.mockRestore();
  await expectUndisturbed();
});

it('sends nothing to a region that may run an older SQLite', async () => {
  const { us, eu, expectUndisturbed } = await copyOf('eu');
  const refusal = { code: 'UNSUPPORTED', message: expect.stringContaining('older SQLite') };
  const level = vi.spyOn(eu.directory.level, 'inForce', 'get').mockReturnValue(NEWEST_SQLITE_LEVEL - 1);
  await expect(exchange(eu, us)).rejects.toMatchObject(refusal);
  await us.directory.createVolume('test', {});
  await expect(us.global.add('test', { to: 'eu', maxLagMs: null }, UNOBSERVED)).rejects.toMatchObject(
    refusal,
  );
  level.mockRestore();
  await expectUndisturbed();
});

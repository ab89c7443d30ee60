/** How the other regions follow a new primary region. */
import assert from 'node:assert/strict';
import { globalLsnOf } from '../../../../../compute-node/features/global/link/anchors.ts';
import { ROLLED_BACK } from '../../../../../compute-node/features/global/link/messages.ts';
import { unpin } from '../../../../../compute-node/timelines/pins/pins.ts';
import { pointOf } from '../../../../../compute-node/timelines/retained-state.ts';
import { rewind } from '../../../../../compute-node/timelines/rewind.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { decodeHistoryRecords } from '../../../../../src/log/history-records.ts';
import { toLsn } from '../../../../../src/log/lsn.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../../../../src/timeline/resolve-point-in-time.ts';
import { isolate, read, separate, viewOf, write } from '../memory-regions.ts';
import {
  add,
  assertEqualPages,
  type Cases,
  PAGE,
  promote,
  regionsOf,
  replicate,
  setWallClock,
  snapshotsOf,
  when,
} from './steps.ts';

export const FOLLOWING: Cases = {
  async 'a third region follows a switchover that it asked for, without reopening its volume'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia']);
    const { log } = await asia.open();
    assert.equal((await asia.global.switchover('main', 'eu')).otherRegion, 'eu');
    await replicate(eu, 2, us, asia);
    assert((await asia.open()).log === log);
  },

  async 'a region catches up on a backtrack and three changes of role from the last primary region alone'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia']);
    const { volume } = (await asia.open()).log;
    const heals = [separate(asia, eu), separate(asia, us)];
    await write(us, 3, 3);
    const { log } = await us.open();
    const target = pointOf(log, log.vdl);
    await write(us, 4, 4);
    await rewind(
      us.context,
      await us.volumes.lookup('main'),
      target,
      new TidemarkError('DEPOSED', 'backtracked'),
    );
    await write(us, 5, 5);
    await replicate(us, 9, eu);
    for (const [page, next] of [
      [6, eu],
      [7, us],
      [8, eu],
    ] as const) {
      await next.global.switchover('main', next.name);
      await write(next, page, page);
    }
    heals[0]!();
    await replicate(eu, 2, asia);
    const pages = await Promise.all([3, 4, 5, 6, 7, 8].map((page) => read(asia, page)));
    assert.deepEqual(pages, [3, undefined, 5, 6, 7, 8]);
    assert.deepEqual([(await asia.open()).log.volume, await snapshotsOf(asia)], [volume, {}]);
    heals[1]!();
    await assertEqualPages(asia, ['us', 'eu']);
  },

  async "a region waits for another secondary region to send what precedes the primary region's copy"() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia'], ['eu']);
    const heal = separate(eu, us);
    await write(us, 3, 3);
    await write(us, 4, 4);
    await add(us, 'asia');
    await us.global.switchover('main', 'asia');
    await when(async () =>
      /'us' has not sent|no other region/.test((await eu.global.status('main')).problem ?? ''),
    );
    heal();
    await replicate(asia, 2, eu);
    await assertEqualPages(asia, ['us', 'eu']);
  },

  async 'a promotion needs force if a region has more, and that region then keeps a tail'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia']);
    separate(us, eu);
    await replicate(us, 2, asia);
    isolate(us);
    await assert.rejects(promote(eu), /'asia' has commits .* that this region lacks/);
    assert.match(
      (await promote(eu, true)).warnings.join(),
      /^Region 'eu' has no --max-lag, so region 'us' may/,
    );
    await replicate(eu, 3, asia);
    assert.deepEqual(await snapshotsOf(asia), { 'fork-1': 1, 'tail-1': 2 });
  },

  async 'a promotion needs force if a region knows of another promotion'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia']);
    isolate(us);
    const heal = isolate(asia);
    assert.match((await promote(eu)).warnings.join(), /'asia' did not respond/);
    heal();
    await assert.rejects(promote(asia), /'eu' has become the primary region/);
  },

  async 'an old primary region hears of a promotion through a third region'() {
    const { us, eu } = await regionsOf(['us', 'eu', 'asia']);
    separate(us, eu);
    await promote(eu);
    await when(async () => (await us.state()).phase === 'secondary');
  },

  async 'a tail is never sent to a region that catches up'() {
    for (const last of ['us', 'africa'] as const) {
      const regions = await regionsOf(['us', 'eu', 'asia', 'africa']);
      const { us, eu, asia, africa } = regions;
      const heal = isolate(asia);
      await replicate(us, 2, eu);
      const rejoin = isolate(eu);
      await replicate(us, 99, africa);
      await promote(eu);
      rejoin();
      await replicate(eu, 3, us, africa);
      await eu.global.switchover('main', last);
      const { call } = asia.regions;
      const received: number[] = [];
      asia.regions.call = async (...args) => {
        const reply = await call(...args);
        received.push(...decodeHistoryRecords(reply.bytes).map(({ body }) => body[0]!));
        return reply;
      };
      heal();
      await replicate(regions[last], 4, asia);
      assert.deepEqual(received, [2, 3, 4]);
    }
  },

  async 'two promotions with one number have one winner, and each can leave a tail in a region'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia']);
    const heals = [isolate(eu), isolate(asia)];
    await write(us, PAGE, 2);
    for (const region of [eu, asia]) {
      setWallClock(region, 5_000);
      await promote(region);
    }
    assert.equal((await eu.state()).number, (await asia.state()).number);
    heals[0]!();
    await replicate(eu, 3, us);
    heals[1]!();
    await replicate(asia, 4, us, eu);
    assert.deepEqual(await snapshotsOf(eu), { 'fork-1': 1, 'tail-1': 3 });
    assert.deepEqual(await snapshotsOf(us), { 'fork-1': 1, 'tail-1': 2, 'fork-2': 1, 'tail-2': 3 });
    const [older, newer] = [1, 2].map((n) => ({ snapshot: `tail-${n}`, base: `fork-${n}` }));
    assert.deepEqual((await us.global.status('main')).tails, [older, newer]);
    await unpin(us.directory.registers, await us.volumes.lookup('main'), `${SNAPSHOT_PIN_PREFIX}tail-2`);
    assert.deepEqual((await us.global.status('main')).tail, older);
  },

  async 'the later of two promotions wins, and the others get back what the first had dropped'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia']);
    const healAsia = isolate(asia);
    await write(us, 3, 3);
    await replicate(us, 2, eu);
    const healEu = isolate(eu);
    await promote(asia);
    healAsia();
    await replicate(asia, 3, us);
    setWallClock(eu, Date.now() + 60_000);
    await promote(eu);
    assert((await eu.state()).number > (await asia.state()).number);
    healEu();
    await replicate(eu, 4, us, asia);
    assert.equal(await read(us, 3), 3);
    await assertEqualPages(eu, ['us', 'asia']);
  },

  async 'a region takes records back from its own tail if no other region has them'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia'], ['eu']);
    const healEu = isolate(eu);
    await write(us, 3, 3);
    await add(us, 'asia');
    const healAsia = isolate(asia);
    await promote(eu);
    healEu();
    await replicate(eu, 2, us);
    setWallClock(asia, Date.now() + 60_000);
    await promote(asia);
    isolate(eu);
    healAsia();
    await replicate(asia, 4, us);
    assert.equal(await read(us, 3), 3);
  },

  async 'a promotion outranks the switchovers that it has missed, even with a clock that is behind'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia']);
    isolate(asia);
    for (const next of [eu, us]) await next.global.switchover('main', next.name);
    setWallClock(asia, 0);
    await promote(asia);
    assert((await asia.state()).number > (await us.state()).number);
  },

  async 'nothing is relayed to a copy from a history that was rolled back'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia']);
    await replicate(us, 2, eu, asia);
    const first = globalLsnOf((await asia.state()).anchors.at(-1)!);
    await us.global.switchover('main', 'eu');
    await replicate(eu, 3, asia);
    const view = await viewOf(asia);
    const sender = asia.context.incarnation;
    const goneAfter = async (after: typeof first) =>
      (
        await eu.global.respond('main', {
          to: 'eu',
          view,
          sender,
          question: { kind: 'pull', after, data: after },
        })
      ).gone;
    assert.equal(await goneAfter(first), null);
    assert.equal(await goneAfter({ ...first, micros: first.micros + 1 }), ROLLED_BACK);
    assert.equal(await goneAfter({ ...first, lsn: toLsn(first.lsn + 2) }), ROLLED_BACK);
  },

  async 'a region whose copy begins after the fork stays frozen with its data'() {
    const { us, eu, asia } = await regionsOf(['us', 'eu', 'asia'], ['eu']);
    const heal = isolate(eu);
    await write(us, PAGE, 2);
    await add(us, 'asia');
    await promote(eu);
    heal();
    await when(async () => (await eu.global.status('main')).isDiverged);
    assert.deepEqual([(await asia.state()).phase, await read(asia, PAGE)], ['demoted', 2]);
  },
};

/** Tests compute nodes that open one volume at nearly the same time, in virtual time. */
import { expect, it } from 'vitest';
import { LeaseRig } from '../../../../support/log/lease-cases/rig.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

/** The creator of a clone skips the survey. Its writer id here would win a tie. */
const CREATOR = {
  ownLastEpoch: { number: 1, writerId: 'origin' },
  random: Object.assign(new SeededRandom(2), { id: () => 'v'.repeat(16) }),
};

it.each([
  ['any node', {}],
  ['the creator', CREATOR],
])('%s leaves the volume to a winner that has sent no heartbeat yet', async (_, how) => {
  const rig = await LeaseRig.start();
  const name = await rig.finish((await rig.join()).createVolume('new'));
  const takenOver = await rig.finish(rig.takeOver({ name }));
  const rival = rig.takeOver({ name, computeId: 'rival', ...how }).catch((error: unknown) => error);
  await rig.pass(1_000);
  rig.log = rig.open(takenOver);
  expect(await rig.finish(rival)).toMatchObject({ code: 'VOLUME_HELD' });
  await rig.commit();
});

it('takes over from a winner that never sends one, and at once from a primary that has closed', async () => {
  const rig = await LeaseRig.start();
  const name = await rig.finish((await rig.join()).createVolume('new'));
  await rig.finish(rig.takeOver({ name, computeId: 'dead' }));
  await rig.finish(rig.open(await rig.finish(rig.takeOver({ name }))).close());
  const closedAtMs = rig.world.nowMs;
  await rig.finish(rig.takeOver({ name, computeId: 'rival' }));
  expect(rig.world.nowMs - closedAtMs).toBeLessThan(100);
});

it.each([2_000, 4_000, 8_000])('ends with one primary if every takeover is slow: %i ms', async (fence) => {
  const rig = await LeaseRig.start();
  const name = await rig.finish((await rig.join()).createVolume('new'));
  rig.replyDelaysMs = { fence, install: 200 };
  const ends: string[] = [];
  const insist = async (computeId: string) => {
    for (;;) {
      const result = await rig.takeOver({ name, computeId }).catch(({ code }) => code as string);
      if (result === 'VOLUME_HELD') return ends.push('gave way');
      if (typeof result === 'string') continue;
      rig.log = rig.open(result);
      return ends.push('opened');
    }
  };
  for (const computeId of ['a', 'b', 'c']) void insist(computeId);
  await rig.pass(60_000, () => ends.length === 3);
  expect(ends).toEqual(['opened', 'gave way', 'gave way']);
  await rig.commit();
});

it.each([
  [1, 1_500],
  [2, 3_000],
  [3, 6_000],
  [8, 10_000],
])('supersedes the last of %i candidates that hang after %i ms', async (candidates, expectedMs) => {
  const rig = await LeaseRig.start();
  const name = await rig.finish((await rig.join()).createVolume('new'));
  rig.replyDelaysMs = { fence: 1e6 };
  for (let n = 0; n < candidates; n += 1) {
    void rig.takeOver({ name, computeId: `hung-${n}`, force: true }).catch(() => null);
    await rig.pass(20);
  }
  rig.replyDelaysMs = {};
  const startMs = rig.world.nowMs;
  await rig.finish(rig.takeOver({ name }));
  expect(rig.world.nowMs - startMs).toBeCloseTo(expectedMs, -2);
});

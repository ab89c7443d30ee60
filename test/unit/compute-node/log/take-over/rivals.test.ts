/** Tests two compute nodes that open one volume at nearly the same time, in virtual time. */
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

/** Tests standing leases and resting logs in virtual time. */
import { describe, expect, it } from 'vitest';
import { MAX_WOKEN } from '../../../../../compute-node/cluster/wake-schedule.ts';
import { type NodeId, type PageNumber, toPgIndex, type VolumeId } from '../../../../../src/log/lsn.ts';
import { Leases, type Session } from '../../../../../storage-node/core/api/leases.ts';
import { BEAT_CASES } from '../../../../support/log/lease-cases/beat-cases.ts';
import { LEASE_CASES } from '../../../../support/log/lease-cases/cases.ts';
import { LeaseRig, NODES, RESTING_HEARTBEAT_MS } from '../../../../support/log/lease-cases/rig.ts';

const FIRST = NODES[0] as NodeId;
const IDLE_PER_S = (NODES.length * 1_000) / RESTING_HEARTBEAT_MS;

describe('beats', () => {
  it.each(Object.entries(BEAT_CASES))('%s', async (_, run) => run(await LeaseRig.start()));
});

describe('standing leases', () => {
  it.each(Object.entries(LEASE_CASES))('%s', async (_, run) => run(await LeaseRig.start()));

  it('are replaced by an entry in every heartbeat at storage nodes of an older release', async () => {
    const rig = await LeaseRig.start();
    rig.setStreams(false);
    rig.answer = (node, request) => rig.deliver(node, { ...request, session: 0 });
    rig.setStreams(true);
    await rig.pass(5_000);
    expect(await rig.measure(5_000)).toMatchObject({ messages: 300, entries: 300 });
    expect(rig.log.status().hasReadLease).toBe(true);
  });

  it('leave nothing behind after a close', async () => {
    const rig = await LeaseRig.start();
    await rig.finish(rig.log.close());
    expect(rig.core(FIRST).leases.primaryOf(rig.log.volume)).toBeNull();
    expect((await rig.measure(62_000)).messages).toBe(0);
    expect(rig.core(FIRST).leases.size).toBe(0);
  });
});

describe('a resting log', () => {
  it('raises its GC horizon when the window has passed, and makes no calls before or after', async () => {
    const rig = await LeaseRig.start(100_000);
    await rig.commit();
    await rig.commit();
    await rig.pass(2_000);
    expect((await rig.measure(90_000)).messages).toBe(90 * IDLE_PER_S);
    await rig.pass(25_000);
    expect(rig.core(FIRST).segments.get(rig.log.volume, toPgIndex(0))?.floor).toBe(rig.log.vdl);
    expect((await rig.measure(70_000)).messages).toBe(70 * IDLE_PER_S);
  });

  it('wakes for a shorter window, and ends at the notice of a drop', async () => {
    const rig = await LeaseRig.start();
    await rig.commit();
    await rig.pass(20_000);
    rig.log.past.noteRetention({ ...rig.takenOver.retention, windowMs: 0 });
    expect((await rig.measure(2_000)).messages).toBeGreaterThan(2 * IDLE_PER_S);
    rig.log.past.noteRetention({ ...rig.takenOver.retention, dropped: true });
    expect(rig.log.writable).toBe(false);
  });

  it('knows of a disk shortage and of its end, without waking', async () => {
    const rig = await LeaseRig.start();
    const idle = await rig.measure(2_000);
    const short = { path: '/data', freeBytes: 1, totalBytes: 9, neededBytes: 2 };
    for (const shortage of [short, null]) {
      rig.answer = (node, request) => ({ ...rig.deliver(node, request)!, shortage });
      expect(await rig.measure(2_000)).toEqual(idle);
      expect(rig.log.writable).toBe(shortage === null);
    }
  });

  it('reads from the nodes that have connected since its last read', async () => {
    const rig = await LeaseRig.start();
    await rig.commit();
    await rig.pass(1_000);
    for (const node of NODES) {
      rig.setStreams(false);
      rig.setStreams(true, [node]);
      const [page] = await rig.finish(rig.log.readPages(rig.log.vdl, [1 as PageNumber]));
      expect(page?.lsn).toBe(rig.log.vdl);
    }
  });
});

/** Replaces the storage cores with their leases alone, which grant every entry. */
function grantEverything(rig: LeaseRig): ReadonlyMap<NodeId, Leases> {
  const all = new Map(NODES.map((node) => [node, new Leases(500, 0, true)]));
  const pgs = [{ pg: toPgIndex(0), scl: 0 as never, verified: true, configVersion: 1, backlogBytes: 0 }];
  rig.answer = (node, request) => {
    const leases = all.get(node) as Leases;
    const session = leases.sessionOf(request) as Session;
    const renewal = leases.renew(session, request, rig.world.nowMs);
    const grants = request.volumes.map(({ volume, epoch }) => {
      leases.stand(volume, { epoch, session, basis: '' });
      return { volume, epoch, granted: true, stands: true, pgs, refusal: null };
    });
    return {
      sequence: request.sequence,
      incarnation: rig.core(node).incarnation,
      grants,
      shortage: null,
      ...renewal,
    };
  };
  return all;
}

it('needs the same messages and timers for 10,000 idle logs as for one, and reconnects them gradually', {
  timeout: 120_000,
}, async () => {
  const rig = await LeaseRig.start();
  const leases = grantEverything(rig).get(FIRST) as Leases;
  await rig.pass(1_000);
  const ofOne = await rig.measure(70_000);
  expect(ofOne).toMatchObject({ messages: 70 * IDLE_PER_S, entries: 0 });

  const { takenOver } = rig;
  const installed = NODES.map((nodeId) => ({
    ...takenOver.installed[0]!,
    nodeId,
    incarnation: rig.core(nodeId).incarnation,
  }));
  const logs = Array.from({ length: 9_999 }, (_, index) =>
    rig.open({
      ...takenOver,
      installed,
      manifest: { ...takenOver.manifest, volume: `v${index}` as VolumeId },
    }),
  );
  for (const log of logs) log.reportReadPoint(log.vdl);
  await rig.pass(1_000);
  expect(await rig.measure(70_000)).toEqual(ofOne);

  rig.setStreams(false, [FIRST]);
  rig.setStreams(true, [FIRST]);
  let named = 0;
  for (let round = 1; round <= 50; round += 1) {
    const { entries } = await rig.measure(100);
    named += entries;
    expect(entries).toBeLessThanOrEqual(MAX_WOKEN);
    // A volume that waits for its turn must not seem to have lost its primary.
    expect(rig.world.nowMs - leases.primaryOf(logs.at(-1)!.volume)!.atMs).toBeLessThanOrEqual(
      RESTING_HEARTBEAT_MS,
    );
  }
  expect(named).toBe(10_000);
  expect(await rig.measure(70_000)).toEqual(ofOne);
  expect(logs.every((log) => log.status().hasReadLease)).toBe(true);
});

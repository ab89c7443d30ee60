/** Fixed cases of standing leases and resting logs. The unit tests run them, and so do their mutants. */
import assert from 'node:assert/strict';
import { type NodeId, toPgIndex } from '../../../../src/log/lsn.ts';
import type { HeartbeatRequest } from '../../../../src/messages/heartbeats.ts';
import { encodeRetention } from '../../../../src/register/codec.ts';
import { SuspectNode } from '../../../../storage-node/core/recovery/suspect-node.ts';
import { Registers } from '../../../../storage-node/core/registers/acceptor.ts';
import type { Segment } from '../../../../storage-node/core/segment/segment.ts';
import { type LeaseRig, NODES, PG_PAGES, RESTING_HEARTBEAT_MS } from './rig.ts';

export { runCase } from './rig.ts';

const RIVAL = { number: 99, writerId: 'rival' };
const FIRST = NODES[0] as NodeId;

function segmentAt(rig: LeaseRig, node: NodeId, pg = 0): Segment {
  return rig.core(node).segments.get(rig.log.volume, toPgIndex(pg)) as Segment;
}

function fence(rig: LeaseRig, node: NodeId): void {
  // A tick deals with earlier changes, so only the fence can cause a recall.
  rig.storage.advance(1);
  const { volume, pg, configVersion } = segmentAt(rig, node);
  const request = { clusterId: rig.links.clusterId, volume, pg, configVersion, epoch: RIVAL };
  assert(rig.storage.ask(node, 'fence', request).promised);
}

/**
 * Lets `first` deliver the next heartbeat to each node. Later entries get no answer, so the log cannot learn that
 * it is deposed, and only the session protects its readers.
 */
function intercept(rig: LeaseRig, first: LeaseRig['answer']): void {
  const waiting = new Set(NODES);
  rig.answer = (node, request) =>
    waiting.delete(node) ? first(node, request) : rig.deliver(node, { ...request, volumes: [] });
}

/** Checks that the log has no lease from the time at which a write quorum may acknowledge the rival. */
async function expectLeaseToEndFirst(rig: LeaseRig, withinMs = 700): Promise<void> {
  const isFree = (node: NodeId): boolean =>
    rig.core(node).leases.heldUntilMs(rig.log.volume, RIVAL) <= rig.world.nowMs;
  for (let ms = 0; ms < withinMs; ms += 5) {
    await rig.pass(5);
    assert(
      NODES.filter(isFree).length < 4 || !rig.log.status().hasReadLease,
      'the lease outlives its promises',
    );
  }
  assert(NODES.filter(isFree).length >= 4, 'the rival waits for longer than a lease term');
}

function silenceMs(rig: LeaseRig): number {
  return rig.world.nowMs - (rig.core(FIRST).leases.primaryOf(rig.log.volume)?.atMs ?? 0);
}

async function expectRest(rig: LeaseRig): Promise<void> {
  await rig.pass(1_000);
  assert.equal((await rig.measure(2_000)).entries, 0);
  const isHeard = silenceMs(rig) <= RESTING_HEARTBEAT_MS;
  assert(rig.log.status().hasReadLease && isHeard, 'the resting log is not the primary');
}

/** Has every beat go to all nodes. */
function keepBeating(rig: LeaseRig): void {
  void rig.links.heartbeats.whileReopening('other' as never, () => new Promise(() => {}));
}

/** Ends the log without a release, because one node refuses it. Another volume keeps the sessions going. */
async function endWithoutRelease(rig: LeaseRig): Promise<void> {
  keepBeating(rig);
  fence(rig, NODES[5] as NodeId);
  await rig.finish(new Promise((resolve) => rig.log.onDeposed(resolve)));
}

function losingLeaves(rig: LeaseRig): LeaseRig['answer'] {
  return (node, request) => (request.leaves?.length ? null : rig.deliver(node, request));
}

export const LEASE_CASES: Readonly<Record<string, (rig: LeaseRig) => Promise<void>>> = {
  async 'a resting log confirms reads without a round trip'(rig) {
    await rig.commit();
    await expectRest(rig);
    await rig.log.confirmReadable();
  },

  async 'a fence just before a heartbeat ends the renewals'(rig) {
    intercept(rig, (node, request) => {
      fence(rig, node);
      const heldUntilMs = (): number => rig.core(node).leases.heldUntilMs(rig.log.volume, RIVAL);
      const before = heldUntilMs();
      const reply = rig.deliver(node, request);
      assert(heldUntilMs() <= before, 'a lease was renewed after the fence');
      return reply;
    });
    await expectLeaseToEndFirst(rig);
  },

  async 'two nodes that keep renewing are no lease'(rig) {
    intercept(rig, (node, request) => rig.deliver(node, request));
    for (const node of NODES.slice(2)) fence(rig, node);
    await expectLeaseToEndFirst(rig);
  },

  async 'a delayed reply renews from the time of its request'(rig) {
    keepBeating(rig);
    await rig.pass(300);
    intercept(rig, (node, request) => {
      const reply = rig.deliver(node, request);
      fence(rig, node);
      rig.compute.stop(false);
      return reply;
    });
    await rig.pass(300);
    rig.compute.goOn();
    await expectLeaseToEndFirst(rig);
  },

  async 'a suspended machine wakes without its lease'(rig) {
    rig.compute.stop(true);
    await rig.pass(1_000);
    rig.compute.goOn();
    assert(!rig.log.status().hasReadLease, 'the log still has its lease');
  },

  async 'a takeover waits for the standing lease, and no longer'(rig) {
    rig.answer = (node, request) => rig.deliver(node, { ...request, volumes: [] });
    const startedMs = rig.world.nowMs;
    await rig.takeOverAsRival();
    assert(!rig.log.status().hasReadLease, 'the log still has its lease');
    assert(rig.world.nowMs - startedMs <= 620, 'the takeover took longer than a lease term and a tick');
  },

  async 'a read without a lease waits for three new answers'(rig) {
    rig.answer = (node, request) => (node === FIRST ? rig.deliver(node, request) : null);
    await rig.pass(1_000);
    await assert.rejects(rig.finish(rig.log.confirmReadable()), { code: 'NO_QUORUM' });
  },

  async 'a refused entry ends the renewals'(rig) {
    rig.answer = (node, request) => {
      const noticed = (request.notices ?? []).map((notice) => ({
        ...notice,
        release: false,
        keep: false,
        retention: new Uint8Array(0),
      }));
      const volumes = [...request.volumes, ...noticed].map((entry) => ({ ...entry, epoch: RIVAL }));
      return rig.deliver(node, { ...request, volumes, notices: [] });
    };
    await rig.pass(100);
    await rig.commit();
    await expectLeaseToEndFirst(rig);
  },

  async 'a missed reply ends the session'(rig) {
    intercept(rig, (node, request) => {
      fence(rig, node);
      rig.deliver(node, request);
      return null;
    });
    await expectLeaseToEndFirst(rig);
  },

  async 'a late heartbeat of an old session takes no recall'(rig) {
    const late = new Map(rig.heartbeats.map(({ node, request }) => [node, request]));
    rig.setStreams(false);
    rig.setStreams(true);
    await expectRest(rig);
    intercept(rig, (node, request) => {
      fence(rig, node);
      assert.equal(rig.deliver(node, late.get(node) as HeartbeatRequest)?.session, undefined);
      const reply = rig.deliver(node, request);
      assert.deepEqual(reply?.recalled, [rig.log.volume]);
      return reply;
    });
    await expectLeaseToEndFirst(rig);
  },

  async 'a node that turns suspect renews nothing'(rig) {
    intercept(rig, (node, request) => {
      new SuspectNode(new Registers()).begin(rig.core(node), 'its peers remember more');
      return rig.deliver(node, request);
    });
    // A node turns suspect at its next heartbeat, and then waits for a whole term.
    await expectLeaseToEndFirst(rig, RESTING_HEARTBEAT_MS + 600);
  },

  async 'a removed segment supports no lease'(rig) {
    intercept(rig, (node, request) => {
      rig.core(node).segments.remove(segmentAt(rig, node));
      return rig.deliver(node, request);
    });
    await expectLeaseToEndFirst(rig);
  },

  async 'quarantined segments support no lease'(rig) {
    for (const node of NODES) segmentAt(rig, node).distrust('a conflict');
    await rig.pass(600);
    assert(!rig.log.status().hasReadLease, 'the log still has its lease');
  },

  async 'a resting log learns of its successor within one heartbeat'(rig) {
    fence(rig, FIRST);
    await rig.pass(RESTING_HEARTBEAT_MS + 10);
    assert(!rig.log.writable, 'the log is still open');
  },

  async 'a resting log learns of a drop'(rig) {
    const { volume } = rig.log;
    const point = { volume, run: 0 as never, lsn: rig.log.vdl };
    const retention = encodeRetention({
      ...rig.takenOver.retention,
      dropped: true,
      pins: [{ name: 'p', point }],
    });
    rig.storage.ask(FIRST, 'reportRetention', { clusterId: rig.links.clusterId, volume, retention });
    await rig.pass(RESTING_HEARTBEAT_MS + 10);
    assert(!rig.log.writable, 'the log is still open');
  },

  async 'a log that ends without a release leaves its sessions'(rig) {
    await endWithoutRelease(rig);
    await rig.pass(2_000);
    assert(silenceMs(rig) > 1_500, 'the volume still has a primary');
  },

  async 'lost leaves end the session'(rig) {
    rig.answer = losingLeaves(rig);
    await endWithoutRelease(rig);
    await rig.pass(2_000);
    assert(silenceMs(rig) > 1_500, 'the volume still has a primary');
  },

  async 'a node that missed the last commit gets it when its stream returns'(rig) {
    for (const node of NODES) rig.storage.cut(FIRST, node);
    rig.setStreams(false, [FIRST]);
    await rig.commit();
    await rig.pass(1_000);
    assert.equal((await rig.measure(40_000)).entries, 0);
    rig.setStreams(true, [FIRST]);
    await expectRest(rig);
    assert.equal(segmentAt(rig, FIRST).settledLsn, rig.log.vdl);
  },

  async 'a connected node that is behind is retried less and less often'(rig) {
    for (const node of NODES) rig.storage.cut(FIRST, node);
    rig.deaf.add(FIRST);
    await rig.commit();
    await rig.pass(40_000);
    assert((await rig.measure(30_000)).entries <= 12, 'the log does not rest');
    rig.deaf.clear();
    await rig.pass(65_000);
    assert.equal(segmentAt(rig, FIRST).settledLsn, rig.log.vdl);
  },

  async 'every PG learns the VDL with the next heartbeat'(rig) {
    await rig.commit(PG_PAGES + 1);
    await expectRest(rig);
    for (let commits = 0; commits < 3; commits += 1) {
      // The second commit falls between a heartbeat and the tick at which the log may rest.
      await rig.commit();
      await rig.pass(90);
      await rig.commit();
      await rig.pass(102);
      for (const node of NODES)
        for (const pg of [0, 1]) assert.equal(segmentAt(rig, node, pg).vdl, rig.log.vdl);
    }
  },

  async 'a VDL in a lost heartbeat is sent again'(rig) {
    await rig.commit(PG_PAGES + 1);
    await expectRest(rig);
    await rig.commit();
    rig.answer = () => null;
    await rig.pass(300);
    rig.answer = (node, request) => rig.deliver(node, request);
    await expectRest(rig);
    assert.equal(segmentAt(rig, FIRST, 1).vdl, rig.log.vdl);
  },

  async 'a slow node gets each new VDL at once, and the same entry only once a second'(rig) {
    rig.answer = (node, request) => (node === FIRST ? null : rig.deliver(node, request));
    rig.deaf.add(FIRST);
    const entriesIn = async (ms: number): Promise<number> => {
      await rig.measure(ms);
      return rig.heartbeats.filter(({ node, request }) => node === FIRST && request.volumes.length > 0)
        .length;
    };
    await rig.commit();
    assert.equal(await entriesIn(300), 1);
    await rig.commit();
    assert.deepEqual([await entriesIn(100), await entriesIn(400)], [1, 0]);
    assert.ok((await entriesIn(3_000)) > 0);
  },

  async 'a primary that returns after minutes is forgotten, and starts again'(rig) {
    rig.compute.stop(false);
    await rig.pass(62_000);
    assert.equal(rig.core(FIRST).leases.size, 0);
    rig.compute.goOn();
    await expectRest(rig);
  },
};

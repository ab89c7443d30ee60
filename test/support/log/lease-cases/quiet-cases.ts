/** Fixed cases of quiet segments and VDL notices. They are unit tests, and the arena of their mutants. */
import assert from 'node:assert/strict';
import type { Lsn, NodeId, PageNumber, PgIndex } from '../../../../src/log/lsn.ts';
import { RoundWatch } from '../../../../storage-node/core/recovery/round-watch.ts';
import type { Registers } from '../../../../storage-node/core/registers/acceptor.ts';
import { hasBacklog } from '../../../../storage-node/core/segment/backlog.ts';
import type { Segment } from '../../../../storage-node/core/segment/segment.ts';
import { TestVolume } from '../../storage/storage-volume.ts';
import { type LeaseRig, NODES } from './rig.ts';

export { runCase } from './rig.ts';

const PG = 0 as PgIndex;
const [FIRST, SECOND, ...FOUR] = NODES as [NodeId, NodeId, ...NodeId[]];

function segmentAt(rig: LeaseRig, node: NodeId): Segment {
  return rig.core(node).segments.get(rig.log.volume, PG) ?? assert.fail(`${node} has no segment`);
}

/** Has another writer commit twice a second, because an idle node keeps no segment quiet. */
function keepBusy(rig: LeaseRig): void {
  const volume = new TestVolume('vol00001');
  const { clusterId } = rig.links;
  for (const node of NODES) rig.storage.call(node, 'install', { ...volume.install(), clusterId });
  const write = (): void => {
    const append = { ...volume.append([volume.write(1, 1)], { vdl: volume.lastLsn }), clusterId };
    for (const node of NODES) rig.storage.call(node, 'append', append);
    rig.world.after(500, null, 'another writer', write);
  };
  write();
}

/** The audit would hide a missing announcement. */
export async function stopAudits(rig: LeaseRig): Promise<void> {
  for (const node of NODES) Object.assign(rig.core(node).limits, { auditStepMs: Number.POSITIVE_INFINITY });
  await rig.pass(8_000);
}

export async function commitFor(rig: LeaseRig, ms: number): Promise<void> {
  for (const untilMs = rig.world.nowMs + ms; rig.world.nowMs < untilMs; await rig.pass(250))
    await rig.commit();
}

export function submit(rig: LeaseRig): Lsn {
  const body = new Uint8Array(4_096).fill(9);
  return rig.log.submit({ changes: [{ page: 1 as PageNumber, kind: 'image', body }] }).cpl;
}

export function suspects(rig: LeaseRig): NodeId[] {
  const lines = rig.storage.logs.filter(({ message }) => message.includes('may have lost promised'));
  return [...new Set(lines.map(({ node }) => node))].sort();
}

function entriesTo(rig: LeaseRig, to: NodeId): number {
  return rig.heartbeats.filter(({ node, request }) => node === to && request.volumes.length > 0).length;
}

/** Makes the writer one of release 0.10.0, which relays no progress numbers. */
export function stopRelay(rig: LeaseRig): void {
  rig.answer = (node, request) => rig.deliver(node, { ...request, relays: false, progress: [] });
}

/** Rolls disks back by a few commits, of which the peers have had no summary. */
async function rollBack(rig: LeaseRig, nodes: readonly NodeId[], before = async () => {}): Promise<void> {
  await stopAudits(rig);
  await commitFor(rig, 1_500);
  const images = nodes.map((node) => rig.storage.disk(node).copy());
  await commitFor(rig, 1_500);
  await before();
  for (const [i, node] of nodes.entries()) rig.storage.putBack(node, images[i]!);
  rig.storage.pump();
  assert.deepEqual(suspects(rig), nodes);
}

/** The writer dies `afterMs` after a commit that two copies have missed. */
async function completesCopies(rig: LeaseRig, afterMs: number): Promise<void> {
  keepBusy(rig);
  await stopAudits(rig);
  rig.answer = (node, request) => (FOUR.includes(node) ? rig.deliver(node, request) : null);
  rig.deaf.add(FIRST).add(SECOND);
  await rig.commit();
  await rig.pass(afterMs);
  rig.compute.stop(false);
  assert.equal(segmentAt(rig, FOUR[0]!).vdl === rig.log.vdl, afterMs > 0);
  await rig.pass(4_000);
  for (const node of NODES) assert.equal(segmentAt(rig, node).scl, rig.log.vdl);
}

export const QUIET_CASES: Readonly<Record<string, (rig: LeaseRig) => Promise<void>>> = {
  async 'commits cause no grant, summary or round until the quiet ends'(rig) {
    for (const node of NODES) Object.assign(rig.core(node).limits, { quietMs: 10_000 });
    const segment = segmentAt(rig, FIRST);
    rig.heartbeats = [];
    await stopAudits(rig);
    await commitFor(rig, 3_000);
    assert.equal(segment.vdl, rig.log.vdl);
    assert.deepEqual([entriesTo(rig, FIRST), segment.peers.sclOf(SECOND), segment.coalesced], [0, 0, 0]);
    await commitFor(rig, 5_000);
    assert.equal(segment.coalesced, 0);
    const { vdl } = rig.log;
    await commitFor(rig, 4_000);
    assert.ok(segment.coalesced > vdl && segment.peers.sclOf(SECOND) > vdl);
  },

  async 'an idle node coalesces its quiet segments'(rig) {
    await rig.commit();
    await rig.pass(2_500);
    assert.equal(segmentAt(rig, FIRST).coalesced, rig.log.vdl);
  },

  async 'a restarted node coalesces its backlogs a few at a time, even while it is busy'(rig) {
    const { clusterId } = rig.links;
    for (let i = 100; i < 300; i += 1) {
      const volume = new TestVolume(`vol00${i}`);
      rig.storage.call(FIRST, 'install', { ...volume.install(), clusterId });
      const append = volume.append([volume.write(1, 1)], { vdl: volume.lastLsn });
      rig.storage.call(FIRST, 'append', { ...append, clusterId });
    }
    rig.storage.restart(FIRST);
    keepBusy(rig);
    const waiting = (): number => [...rig.core(FIRST).segments.all()].filter(hasBacklog).length;
    await rig.pass(3_000);
    assert.ok(waiting() > 50, `only ${waiting()} wait`);
    await rig.pass(6_000);
    assert.ok(waiting() <= 1, `${waiting()} still wait`);
  },

  async 'quiet segments hold a bounded amount of memory, and count in the total'(rig) {
    Object.assign(rig.core(FIRST).limits, { quietBytes: 32_768 });
    await commitFor(rig, 4_000);
    assert.ok(segmentAt(rig, FIRST).coalesced > 0);
    const { heldBytes } = rig.core(SECOND).segments;
    const before = heldBytes.total;
    await rig.commit();
    assert.ok(heldBytes.total > before);
  },

  async 'a full round does not wait'(rig) {
    Object.assign(rig.core(FIRST).limits, { roundRecords: 3 });
    await commitFor(rig, 1_000);
    assert.ok(segmentAt(rig, FIRST).coalesced > 0);
  },

  async 'a quiet segment fills a gap at once'(rig) {
    keepBusy(rig);
    await stopAudits(rig);
    await commitFor(rig, 500);
    rig.deaf.add(FIRST);
    await commitFor(rig, 750);
    const { vdl } = rig.log;
    await commitFor(rig, 750);
    assert.ok(segmentAt(rig, FIRST).scl >= vdl);
  },

  'the progress number exposes two old disk images': (rig) => rollBack(rig, [FIRST, SECOND]),

  'peers remember a progress number across their restarts': (rig) =>
    rollBack(rig, [FIRST], async () => {
      for (const node of NODES) rig.storage.crash(node);
      for (const node of [SECOND, ...FOUR]) rig.storage.restart(node);
    }),

  async 'a peer that returns late still exposes an old disk image'(rig) {
    stopRelay(rig);
    for (const node of FOUR) rig.storage.cut(FIRST, node);
    const image = rig.storage.disk(FIRST).copy();
    await commitFor(rig, 2_000);
    rig.storage.heal();
    rig.storage.cut(FIRST, SECOND);
    rig.storage.putBack(FIRST, image);
    await commitFor(rig, 9_000);
    assert.deepEqual(suspects(rig), []);
    rig.storage.heal();
    await commitFor(rig, 1_000);
    assert.deepEqual(suspects(rig), [FIRST]);
  },

  async 'a peer that has missed forgetting rounds still tells the progress number'() {
    const rounds = new RoundWatch({ round: { value: { number: 2 } } } as Registers);
    const recalls = {
      incarnation: '',
      progress: 7,
      segments: [],
      registers: [],
      after: '',
      through: '',
      done: true,
    };
    const reply = { incarnation: '', asks: null, recalls, refusal: null, round: 0 };
    assert.equal(rounds.incoming(SECOND, reply).recalls.progress, 7);
  },

  async 'a restart makes no node suspect, even if a peer returns late'(rig) {
    await commitFor(rig, 1_500);
    rig.storage.cut(FIRST, SECOND);
    rig.storage.restart(FIRST);
    await commitFor(rig, 6_000);
    // The peer's own calls would bring its recollection first.
    const core = rig.core(FIRST);
    const step = core.step.bind(core);
    core.step = (event, now) =>
      event.kind === 'request' && event.request.method === 'exchangeMemory' ? [] : step(event, now);
    rig.storage.heal();
    await commitFor(rig, 2_000);
    assert.deepEqual(suspects(rig), []);
  },

  async 'a node that lost its disk continues above the remembered progress number'(rig) {
    await commitFor(rig, 12_000);
    rig.storage.wipe(FIRST);
    await rig.pass(6_000);
    assert.ok(rig.core(FIRST).isIntact);
    rig.storage.logs.length = 0;
    rig.storage.restart(FIRST);
    await rig.pass(3_000);
    assert.deepEqual(suspects(rig), []);
    await rollBack(rig, [FIRST]);
  },

  async 'peers remember the watermark of records that lack a quorum'(rig) {
    keepBusy(rig);
    const image = rig.storage.disk(FIRST).copy();
    for (const node of [SECOND, ...FOUR]) rig.deaf.add(node);
    const lsn = submit(rig);
    await rig.pass(1_400);
    rig.storage.putBack(FIRST, image);
    rig.storage.pump();
    assert.equal(segmentAt(rig, FIRST).watermark, lsn);
  },

  'all copies get the last commit of a writer that dies at once': (rig) => completesCopies(rig, 0),
  'all copies get the last commit of a writer that dies a little later': (rig) => completesCopies(rig, 150),

  async 'a node that only its peers can reach keeps up'(rig) {
    await stopAudits(rig);
    await commitFor(rig, 1_000);
    rig.setStreams(false, [FIRST]);
    await commitFor(rig, 1_000);
    const { vdl } = rig.log;
    await commitFor(rig, 3_000);
    assert.ok(segmentAt(rig, FIRST).scl >= vdl);
  },

  async 'a notice counts only from the promised and installed epoch'(rig) {
    await commitFor(rig, 250);
    const { volume, epoch, vdl } = rig.log;
    const { request } = rig.heartbeats.at(-1)!;
    const pgs = [{ pg: PG, vdl: (vdl + 1) as Lsn, tail: vdl }];
    const rival = { number: epoch.number + 1, writerId: 'rival' };
    rig.deliver(FIRST, { ...request, notices: [{ volume, epoch: rival, pgs }] });
    segmentAt(rig, FIRST).promise(rival);
    rig.deliver(FIRST, { ...request, notices: [epoch, rival].map((one) => ({ volume, epoch: one, pgs })) });
    assert.equal(segmentAt(rig, FIRST).vdl, vdl);
  },

  async 'a node that acknowledges nothing is asked for its SCL'(rig) {
    rig.deaf.add(FIRST);
    await rig.commit();
    await rig.measure(300);
    assert.ok(entriesTo(rig, FIRST) > 0);
    assert.equal(entriesTo(rig, SECOND), 0);
  },

  async 'a writer asks for the backlog after much redo'(rig) {
    for (let i = 0; i < 70; i += 1) submit(rig);
    await rig.measure(300);
    assert.equal(entriesTo(rig, FIRST), 1);
  },
};

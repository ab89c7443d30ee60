/** Fixed cases of when heartbeats leave. They are unit tests, and the arena of their mutants. */
import assert from 'node:assert/strict';
import { DEFAULT_DEADLINES } from '../../../../src/base/deadlines.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import { submit } from './quiet-cases.ts';
import { type LeaseRig, NODES, RESTING_HEARTBEAT_MS } from './rig.ts';

export { runCase } from './rig.ts';

const FIRST = NODES[0] as NodeId;
const BEAT_MS = 100;

async function expectUnbrokenLease(rig: LeaseRig, down: readonly NodeId[]): Promise<void> {
  const up = NODES.filter((node) => !down.includes(node));
  const { volume } = rig.log;
  for (let ms = 0; ms < 1_000; ms += 20) {
    await rig.pass(20);
    assert.ok(rig.log.status().hasReadLease, `the lease has a gap without [${down}]`);
    for (const node of up) {
      const silentMs = rig.world.nowMs - (rig.core(node).leases.primaryOf(volume)?.atMs ?? 0);
      assert.ok(
        silentMs <= RESTING_HEARTBEAT_MS,
        `${node} hears nothing for ${silentMs} ms without [${down}]`,
      );
    }
  }
}

function passUntilHeartbeatTo(rig: LeaseRig, to: NodeId): Promise<void> {
  rig.heartbeats = [];
  return rig.pass(1_000, () => rig.heartbeats.some(({ node }) => node === to));
}

export const BEAT_CASES: Readonly<Record<string, (rig: LeaseRig) => Promise<void>>> = {
  async 'a resting log keeps its lease while each beat goes to half of the nodes'(rig) {
    assert.equal((await rig.measure(RESTING_HEARTBEAT_MS)).messages, NODES.length);
    await expectUnbrokenLease(rig, []);
  },

  async 'every other node still hears a resting primary when one or two go down'(rig) {
    for (const indexes of [[0], [3], [0, 1], [0, 2], [1, 5]]) {
      const down = indexes.map((index) => NODES[index] as NodeId);
      await passUntilHeartbeatTo(rig, FIRST);
      await rig.pass(10);
      rig.setStreams(false, down);
      await expectUnbrokenLease(rig, down);
      rig.setStreams(true, down);
      await rig.pass(1_000);
    }
  },

  async 'a resting log keeps its lease while two nodes hang'(rig) {
    const hung = [FIRST, NODES[2] as NodeId];
    rig.answer = (node, request) => (hung.includes(node) ? null : rig.deliver(node, request));
    await expectUnbrokenLease(rig, hung);
  },

  async 'a node that hangs just after its answer is noticed in time'(rig) {
    const { silentMs } = DEFAULT_DEADLINES;
    await passUntilHeartbeatTo(rig, FIRST);
    await rig.pass(5);
    rig.answer = (node, request) => (node === FIRST ? null : rig.deliver(node, request));
    const silent = () => [...rig.links.heartbeats.health.silentFor(silentMs)];
    await rig.pass(silentMs);
    assert.deepEqual(silent(), []);
    // With a heartbeat on every beat, it takes one beat more than `silentMs`.
    await rig.pass(BEAT_MS + 350);
    assert.deepEqual(silent(), [FIRST]);
  },

  async 'beats leave with an append while appends flow, at most 200 ms apart'(rig) {
    const appendedAtMs = new Set<number>();
    const beatsAtMs: number[] = [];
    rig.answer = (node, request) => {
      // The request has taken a millisecond.
      if (node === FIRST && request.relays) beatsAtMs.push(rig.world.nowMs - 1);
      return rig.deliver(node, request);
    };
    for (let commits = 0; commits < 50; commits += 1) {
      rig.compute.later(0, 'commit', () => submit(rig));
      appendedAtMs.add(rig.world.nowMs);
      await rig.pass(37);
    }
    const gapsMs = beatsAtMs.slice(2).map((atMs, i) => atMs - beatsAtMs[i + 1]!);
    assert.ok(gapsMs.length >= 7 && gapsMs.every((ms) => ms > BEAT_MS && ms <= 200), `gaps of ${gapsMs} ms`);
    assert.deepEqual(
      beatsAtMs.slice(1).filter((atMs) => !appendedAtMs.has(atMs)),
      [],
    );
  },

  async 'the VDL of a commit after a rest leaves within one beat'(rig) {
    await passUntilHeartbeatTo(rig, FIRST);
    await rig.pass(5);
    await rig.commit();
    await rig.pass(BEAT_MS + 5);
    for (const node of NODES)
      assert.equal(rig.core(node).segments.ofVolume(rig.log.volume)[0]?.vdl, rig.log.vdl);
  },
};

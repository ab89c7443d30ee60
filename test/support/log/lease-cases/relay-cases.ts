/** Fixed cases of progress numbers that a writer relays. They are unit tests, and the arena of their mutants. */
import assert from 'node:assert/strict';
import type { NodeId } from '../../../../src/log/lsn.ts';
import type { OfferedProgress, RelayedProgress } from '../../../../src/messages/heartbeats.ts';
import { HARD_STATE } from '../../../../storage-node/core/api/keys.ts';
import { decodeText } from '../../../../storage-node/core/api/values.ts';
import { commitFor, stopAudits, stopRelay, submit, suspects } from './quiet-cases.ts';
import { type LeaseRig, NODES } from './rig.ts';

export { runCase } from './rig.ts';

const [FIRST, ...PEERS] = NODES as [NodeId, NodeId, ...NodeId[]];
const [SECOND] = PEERS;
const MEMORY_AGE_MS = 1_000;
const STEP_MS = 40;
const COMMITTING_MS = 2_400;

/** Calls `onNumber` whenever the node's present process persists a number under `key`. */
function watchNumber(rig: LeaseRig, node: NodeId, key: string, onNumber: (number: number) => void): void {
  const core = rig.core(node);
  const step = core.step.bind(core);
  core.step = (event, now) => {
    const effects = step(event, now);
    for (const op of effects.flatMap((effect) => (effect.kind === 'persist' ? effect.ops : [])))
      if (op.kind === 'guard' && op.key === key && op.value !== null) onNumber(Number(decodeText(op.value)));
    return effects;
  };
}

/**
 * Commits for a while. Within a second of each commit, every peer must store a number of FIRST that covers it.
 * Returns the number of calls between the nodes while the commits went on.
 */
async function expectFreshMemory(rig: LeaseRig, pauseMs = STEP_MS): Promise<number> {
  await stopAudits(rig);
  let own = 0;
  const commits: { readonly number: number; readonly atMs: number }[] = [];
  const stored = new Map(PEERS.map((peer) => [peer, 0]));
  watchNumber(rig, FIRST, HARD_STATE.progress, (number) => {
    own = number;
  });
  for (const peer of PEERS)
    watchNumber(rig, peer, `${HARD_STATE.peerProgressPrefix}${FIRST}`, (number) => stored.set(peer, number));
  const pass = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      await rig.pass(STEP_MS);
      const due = commits.findLast(({ atMs }) => rig.world.nowMs - atMs >= MEMORY_AGE_MS)?.number ?? 0;
      for (const [peer, number] of stored) assert.ok(number >= due, `${peer} has ${number}, not ${due}`);
    }
  };
  rig.storage.callCounts.clear();
  for (let ms = 0; ms < COMMITTING_MS; ms += pauseMs) {
    commits.push({ number: own + 1, atMs: rig.world.nowMs });
    submit(rig);
    await pass(pauseMs);
  }
  const calls = rig.storage.callCounts.get('exchangeMemory') ?? 0;
  await pass(MEMORY_AGE_MS);
  return calls;
}

/** Sends the node a heartbeat that only relays, and returns its offer, or null if it does not reply. */
function relay(rig: LeaseRig, to: NodeId, progress: readonly RelayedProgress[] = []): OfferedProgress | null {
  const sender = { clusterId: rig.links.clusterId, computeId: 'relay', computeUrl: '', sequence: 1 };
  return rig.deliver(to, { ...sender, volumes: [], relays: true, progress })?.progress ?? null;
}

function entryOf(rig: LeaseRig, nodeId: NodeId, number: number, remembered = 0): RelayedProgress {
  return { nodeId, incarnation: rig.core(nodeId).incarnation, number, remembered };
}

function rememberedOfFirst(offer: OfferedProgress | null): number | undefined {
  return offer?.peers.find(({ nodeId }) => nodeId === FIRST)?.remembered;
}

export const RELAY_CASES: Readonly<Record<string, (rig: LeaseRig) => Promise<void>>> = {
  async 'a flow of commits causes no call for progress numbers'(rig) {
    assert.equal(await expectFreshMemory(rig), 0);
  },

  async 'commits with pauses cause no call for progress numbers'(rig) {
    assert.equal(await expectFreshMemory(rig, 800), 0);
  },

  async 'relayed numbers alone expose a disk that lacks the last second'(rig) {
    await stopAudits(rig);
    await commitFor(rig, 500);
    const image = rig.storage.disk(FIRST).copy();
    for (const peer of PEERS) rig.storage.cut(FIRST, peer);
    await commitFor(rig, MEMORY_AGE_MS);
    rig.storage.crash(FIRST);
    rig.storage.heal();
    rig.storage.putBack(FIRST, image);
    rig.storage.pump();
    assert.deepEqual(suspects(rig), [FIRST]);
  },

  async 'a peer that the relay does not reach is called in time'(rig) {
    rig.answer = (node, request) =>
      rig.deliver(node, node === SECOND ? { ...request, progress: [] } : request);
    await expectFreshMemory(rig);
  },

  async 'the peers are called in time after the writer has died'(rig) {
    rig.answer = (node, request) => {
      const reply = rig.deliver(node, request);
      if (reply?.progress?.number) rig.compute.stop(false);
      return reply;
    };
    await expectFreshMemory(rig, COMMITTING_MS);
  },

  async 'the peers are called in time under a writer of 0.10.0'(rig) {
    stopRelay(rig);
    await expectFreshMemory(rig);
  },

  async 'a storage node of 0.10.0 is called in time'(rig) {
    rig.answer = (node, request) =>
      rig.deliver(node, node === SECOND ? { ...request, relays: false } : request);
    await expectFreshMemory(rig);
  },

  async 'a confirmation of a number that the node has not reached saves no call'(rig) {
    stopRelay(rig);
    relay(
      rig,
      FIRST,
      PEERS.map((peer) => entryOf(rig, peer, 0, 1_000)),
    );
    await expectFreshMemory(rig);
  },

  async 'a confirmation from an earlier incarnation of the peer saves no call'(rig) {
    const earlier = entryOf(rig, SECOND, 0);
    rig.storage.restart(SECOND);
    rig.answer = (node, request) => {
      if (node !== FIRST) return rig.deliver(node, { ...request, progress: [] });
      const reply = rig.deliver(node, { ...request, progress: [] });
      relay(rig, FIRST, [{ ...earlier, remembered: reply?.progress?.number ?? 0 }]);
      return reply;
    };
    await expectFreshMemory(rig);
  },

  async 'a number is offered only once it is durable'(rig) {
    await rig.commit();
    rig.storage.stalledDisks.add(FIRST);
    assert.equal(relay(rig, FIRST), null);
  },

  async 'a peer confirms a relayed number only once it is durable'(rig) {
    assert.equal(rememberedOfFirst(relay(rig, SECOND, [entryOf(rig, FIRST, 7)])), 7);
    rig.storage.restart(SECOND);
    rig.storage.pump();
    assert.equal(rememberedOfFirst(relay(rig, SECOND)), 7);
  },

  async 'a number is not offered for a peer whose response was lost'(rig) {
    rig.storage.restart(FIRST);
    const core = rig.core(FIRST);
    const step = core.step.bind(core);
    let isDeaf = true;
    core.step = (event, now) => {
      if (!isDeaf) return step(event, now);
      if (event.kind === 'request' && event.request.method === 'exchangeMemory')
        return event.request.body.nodeId === SECOND ? [] : step(event, now);
      if (event.kind !== 'peer-reply' || event.reply.method !== 'exchangeMemory') return step(event, now);
      const isLost = event.reply.body.incarnation === rig.core(SECOND).incarnation;
      return step(isLost ? { kind: 'peer-failed', token: event.token, message: 'lost' } : event, now);
    };
    await commitFor(rig, 6_000);
    isDeaf = false;
    await commitFor(rig, 1_000);
    assert.deepEqual(suspects(rig), []);
  },

  async 'the number of a replaced process does not make its successor suspect'(rig) {
    const replaced = entryOf(rig, FIRST, 1_000);
    rig.storage.wipe(FIRST);
    await rig.pass(6_000);
    assert.ok(rig.core(FIRST).isIntact);
    rig.storage.logs.length = 0;
    relay(rig, SECOND, [replaced]);
    rig.storage.restart(FIRST);
    rig.storage.pump();
    assert.deepEqual(suspects(rig), []);
  },
};

/** Fixed cases of forgetting dropped volumes. They are tests, and the arena of the mutants in table/forgetting.ts. */
import assert from 'node:assert/strict';
import { markDraining } from '../../../compute-node/cluster/io/cluster-nodes.ts';
import type { NamedVolume } from '../../../compute-node/cluster/io/directory.ts';
import {
  ClientRegister,
  REPLICA_REGISTERS,
} from '../../../compute-node/features/embedded-replicas/client-register.ts';
import { Forgetter } from '../../../compute-node/timelines/forget/forgetter.ts';
import { type ForgottenBatch, Rounds } from '../../../compute-node/timelines/forget/rounds.ts';
import { findTombstone } from '../../../compute-node/timelines/forget/tombstones.ts';
import { modeWithOrigin, readNameLineage } from '../../../compute-node/timelines/origin.ts';
import type { NodeId, PgIndex } from '../../../src/log/lsn.ts';
import {
  decodeRound,
  encodeRound,
  type ForgettingRound,
  NO_ROUND,
} from '../../../src/register/forgetting.ts';
import { decodeName } from '../../../src/register/codec.ts';
import { DEFAULT_MODE } from '../../../src/register/mode.ts';
import { placeOf } from '../../../src/register/place.ts';
import { HARD_STATE, parseKey } from '../../../storage-node/core/api/keys.ts';
import type { SimStorageNode } from '../cluster/storage-node.ts';
import { GRACE_MS, type Stage, staged } from './stage.ts';

/** The compute nodes forget nothing by themselves in these cases. */
const BY_HAND = { forgetAfterMs: undefined };
const SEVEN_BY_HAND = { ...BY_HAND, storageNodes: 7 };
const REPORTED_MS = 1_500;

export const FORGETTING_CASES: Readonly<Record<string, () => Promise<void>>> = {
  'returns every node to its earlier state, and then makes no calls': staged(
    async (stage) => {
      const { directory, parts } = stage;
      await stage.forgotten(await dropped(stage, 'first'));
      const before = await stage.state();
      for (let i = 0; i < 6; i += 1) {
        const named = await stage.create(`used-${i}`);
        await parts.timelines.clone({ name: named.name, pointInTime: null }, `clone-${i}`);
        await stage.write(`clone-${i}`, stage.second);
        await directory.skewedPeriods.add(named.volume, { afterMicros: 1, beforeMicros: 2 });
        await directory.merges.write(named.volume, 'merge', []);
        await directory.names.release(`${named.name}-old`, named.volume);
        const moved = { members: membersOf(stage), generation: 1 };
        await directory.registers.moveVolume('retention', named.volume, placeOf(named), moved);
      }
      for (let i = 0; i < 130; i += 1) await directory.createVolume(`idle-${i}`);
      for (const { name } of await directory.list()) if (name !== 'kept') await stage.drop(name);
      await parts.timelines.sweep();
      assert.ok(parts.forgetter.waitingVolumes > 0);
      await stage.eventually(async () => {
        await parts.timelines.sweep();
        assert.deepEqual(await stage.state(), before);
      });
      await stage.pause(GRACE_MS);
      assert.deepEqual([directory.records.cached.vacant.size, directory.listing.names.vacant.size], [0, 0]);
      assert.equal(parts.forgetter.waitingVolumes, 0);
      assert.deepEqual((await roundAt(stage, stage.nodes[0])).volumes, []);
      const methods = new Set<string>();
      stage.cluster.messageListeners.add((_from, _to, method) => methods.add(method));
      await stage.pause(2 * GRACE_MS);
      assert.ok(!methods.has('forget'));
      await stage.restart();
      assert.deepEqual([await stage.state(), [...stage.alarmed]], [before, []]);
    },
    { storageNodes: 7 },
  ),

  'finds nothing of a forgotten volume after a power cut': staged(async (stage) => {
    // The volume's life is short, so that the journals still have its manifest.
    const gone = await stage.create('gone');
    await stage.drop('gone');
    await stage.pause(500);
    await new Rounds(stage.parts.context, membersOf(stage)).forget(NO_ROUND, await batchOf(stage, gone));
    await stage.restart();
    assert.deepEqual([await stage.traces(gone.volume), [...stage.alarmed]], [[], []]);
  }, BY_HAND),

  'rejects the ballots of a stalled proposer, also on a wiped node': staged(async (stage) => {
    const gone = await stage.create('gone');
    const keys = ['name/gone', `volume/${gone.volume}`];
    const stalled = await Promise.all(
      keys.map(async (key) => ({ key, ...(await stage.peek(stage.nodes[0], key)) })),
    );
    await stage.drop('gone');
    await stage.forgotten(gone);
    await stage.restore(stage.nodes[0], null);
    for (const node of stage.nodes) {
      for (const { key, acceptedBallot, acceptedValue: value } of stalled) {
        const reply = await stage.call(node, 'registerAccept', {
          key,
          ballot: acceptedBallot!,
          version: 2,
          value,
        });
        assert.equal(reply.accepted, false);
      }
    }
    assert.deepEqual(await stage.traces(...keys), []);
    await stage.create('gone');
  }),

  'acknowledges no write of a paused primary': staged(
    async (stage) => {
      const gone = await stage.directory.createVolume('gone');
      const { log } = await (await stage.second.parts()).volumes.get('gone');
      stage.second.process.stop(true);
      await stage.drop('gone');
      await stage.forgotten(gone);
      stage.second.process.goOn();
      await assert.rejects(stage.write('gone', stage.second));
      await assert.rejects(log.confirmReadable());
      // A candidate that was paused before its fence would send this.
      const epoch = { number: 9, writerId: 'paused' };
      const fence = { volume: gone.volume, pg: 0 as PgIndex, epoch, configVersion: 1 };
      for (const node of stage.nodes)
        assert.equal((await stage.call(node, 'fence', fence)).refusal?.code, 'VOLUME_DROPPED');
      assert.deepEqual(await stage.traces(`holds ${gone.volume}`), []);
    },
    { storageNodes: 9 },
  ),

  'fails a stalled creator, and forgets what it wrote': staged(async (stage) => {
    const { directory } = (await stage.second.parts()).context;
    const enter = directory.records.enter.bind(directory.records);
    const entered: Parameters<typeof enter>[0][] = [];
    directory.records.enter = async (named) => {
      entered.push(named);
      await enter(named);
      await stage.forgotten(named);
    };
    await assert.rejects(directory.createVolume('late'), /timed out/);
    await stage.forgotten(entered[0]!);
  }),

  'writes no record long after its first attempt': staged(async (stage) => {
    const gone = await dropped(stage, 'gone');
    await stage.forgotten(gone);
    const entering = (await stage.second.parts()).context.directory.records.enter(gone);
    const { process } = stage.second;
    const uptimeMs = process.uptimeMs.bind(process);
    process.uptimeMs = () => uptimeMs() + 3_600_000;
    await assert.rejects(entering, /timed out/);
  }),

  'spares a name that is used again, and a higher promise': staged(async (stage) => {
    const [reused, promised] = [await dropped(stage, 'reused'), await dropped(stage, 'promised')];
    const batch = { ...(await batchOf(stage, reused, promised)), floor: 50 };
    const { volume } = await stage.create('reused');
    const ballot = { number: 60, writerId: 'rival' };
    await stage.call(stage.nodes[0], 'registerPrepare', { key: 'name/promised', ballot });
    await new Rounds(stage.parts.context, membersOf(stage)).forget(NO_ROUND, batch);
    assert.equal((await stage.directory.lookup('reused'))?.volume, volume);
    assert.deepEqual((await stage.peek(stage.nodes[0], 'name/promised')).promisedBallot, ballot);
  }, BY_HAND),

  'takes a tombstone only from all six acceptors': staged(async (stage) => {
    const gone = await stage.create('gone');
    await stage.without([stage.nodes[5]], async () => {
      await stage.directory.takeName(gone);
      await stage.pause(3_000);
    });
    const find = () => findTombstone(stage.parts.context, membersOf(stage), 'name/gone', () => true);
    assert.equal(await find(), null);
    await stage.pause(100);
    assert.notEqual(await find(), null);
  }, BY_HAND),

  'begins no round while a node is down, or after a rival': staged(async (stage) => {
    const gone = await dropped(stage, 'gone');
    const batch = await batchOf(stage, gone);
    const rounds = new Rounds(stage.parts.context, membersOf(stage));
    await stage.without([stage.nodes[5]], () => assert.rejects(rounds.forget(NO_ROUND, batch)));
    assert.notEqual((await stage.peek(stage.nodes[0], 'name/gone')).acceptedBallot, null);
    await rounds.forget((await rounds.settle())!, batch);
    assert.equal(await rounds.forget(NO_ROUND, batch), null);
  }, BY_HAND),

  'raises no alarm in the middle of a round': staged(async (stage) => {
    const gone = await dropped(stage, 'gone');
    const round = { ...(await batchOf(stage, gone)), members: membersOf(stage) };
    const empty = { ...round, volumes: [], values: [] };
    for (const node of stage.nodes)
      await stage.call(node, 'forget', { round: encodeRound({ ...empty, number: 1 }) });
    for (const node of stage.nodes.slice(0, 3))
      await stage.call(node, 'forget', { round: encodeRound({ ...round, number: 2 }) });
    await stage.restart();
    assert.deepEqual([...stage.alarmed], []);
    const remembered = await stage.traces(`${stage.nodes[0].nodeId} ${HARD_STATE.sharedItemPrefix}`);
    assert.ok(remembered.length > 0 && !remembered.some((line) => line.includes(gone.volume)));
  }, BY_HAND),

  'brings nothing back from old disk images': staged(async (stage) => {
    const gone = await stage.create('gone');
    const [one, other] = stage.nodes;
    await stage.pause(REPORTED_MS);
    const image = one.image();
    const later = await stage.create('later');
    await stage.pause(REPORTED_MS);
    const otherImage = other.image();
    for (const named of [gone, later]) await stage.drop(named.name);
    for (const named of [gone, later]) await stage.forgotten(named);
    one.replaceDisks(image);
    other.replaceDisks(otherImage);
    await stage.restart();
    assert.deepEqual([...stage.alarmed].sort(), [one.nodeId, other.nodeId]);
    assert.deepEqual(await stage.traces(gone.volume, later.volume, 'name/gone'), []);
  }),

  'replaces an old name by a tombstone that one node has kept': staged(async (stage) => {
    const gone = await stage.create('gone');
    await stage.pause(REPORTED_MS);
    const [node, witness] = stage.nodes;
    const image = node.image();
    await stage.drop('gone');
    const round = { ...(await batchOf(stage, gone)), members: membersOf(stage) };
    await stage.call(witness, 'registerPrepare', {
      key: 'name/gone',
      ballot: { number: 60, writerId: 'rival' },
    });
    // No register records these rounds, so the peers remember nothing that would make the node repair itself.
    for (const number of [1, 2, 3]) {
      const bytes = encodeRound({ ...round, number, ...(number !== 2 && { volumes: [], values: [] }) });
      for (const each of stage.nodes) await stage.call(each, 'forget', { round: bytes });
    }
    await stage.restore(node, image);
    assert.equal(decodeName((await stage.peek(node, 'name/gone')).acceptedValue).volume, null);
  }, BY_HAND),

  'deletes nothing, and does not vote, while too few nodes can say what exists': staged(async (stage) => {
    const [node, ...others] = stage.nodes;
    const before = (await stage.traces(node.nodeId)).filter((line) => /holds| register/.test(line));
    await stage.without(others.slice(0, 2), async () => {
      await stage.directory.createVolume('unseen');
      await stage.pause(3_000);
    });
    const first = encodeRound({ ...NO_ROUND, number: 1, members: membersOf(stage) });
    for (const other of others) await stage.call(other, 'forget', { round: first });
    for (const other of others.slice(2)) other.kill();
    await stage.call(node, 'forget', {
      round: encodeRound({ ...NO_ROUND, number: 2, members: membersOf(stage) }),
    });
    await stage.pause(10_000);
    assert.equal((await stage.peek(node, 'name/unseen')).refusal?.code, 'UNAVAILABLE');
    for (const other of others) other.start();
    await stage.eventually(async () =>
      assert.notEqual((await stage.peek(node, 'name/unseen')).acceptedBallot, null),
    );
    assert.deepEqual(await stage.traces(...before), before);
  }, BY_HAND),

  'cleans a drained node that was switched off': staged(
    async (stage) => {
      const drained = stage.nodes[6]!;
      const gone = await stage.create('gone');
      await stage.pause(REPORTED_MS);
      await markDraining(stage.directory.view, drained.nodeId, true);
      drained.kill();
      await stage.drop('gone');
      await stage.forgotten(gone);
      await stage.restart([drained]);
      assert.deepEqual([await stage.traces(gone.volume), [...stage.alarmed]], [[], []]);
    },
    { storageNodes: 7 },
  ),

  'goes on after a bootstrap node is replaced, and after it is switched off': staged(
    async (stage) => {
      const old = await replaceBootstrapNode(stage);
      await stage.forgotten(await dropped(stage, 'first'));
      old.kill();
      await stage.forgotten(await dropped(stage, 'gone'));
    },
    { spareNodes: 1 },
  ),

  'keeps a standing lease through the node that replaced a bootstrap node': staged(
    async (stage) => {
      const { volume } = await stage.create('resting');
      const { log } = await stage.parts.volumes.get('resting');
      await stage.pause(REPORTED_MS);
      const old = await replaceBootstrapNode(stage);
      await stage.pause(REPORTED_MS);
      const isPromisedBy = ({ core }: SimStorageNode): boolean =>
        core!.leases.heldUntilMs(volume, { number: 99, writerId: 'rival' }) > core!.now.monotonicMs;
      const members = stage.nodes.filter((node) => node !== old);
      assert.deepEqual(
        stage.nodes.filter(isPromisedBy).map(({ nodeId }) => nodeId),
        members.map(({ nodeId }) => nodeId),
      );
      const hasLeaseWithout = (count: number): Promise<boolean> =>
        stage.without(members.slice(0, count), () =>
          stage.pause(REPORTED_MS).then(() => log.status().hasReadLease),
        );
      // The newcomer is the third promise. The old node is reachable too, and must not be one.
      assert.deepEqual([await hasLeaseWithout(3), await hasLeaseWithout(4)], [true, false]);
      old.kill();
      await stage.eventually(() => assert.ok(log.status().hasReadLease));
    },
    { spareNodes: 1 },
  ),

  'ends a drop without a draining node, which deletes its copy later': staged(async (stage) => {
    const { directory, parts } = stage;
    const drained = stage.nodes[6]!;
    const { volume } = await stage.create('gone');
    await stage.pause(REPORTED_MS);
    const stored = `${drained.nodeId} stores ${volume}`;
    assert.deepEqual(await stage.traces(stored), [stored]);
    drained.kill();
    await stage.drop('gone');
    await parts.timelines.sweep();
    assert.notEqual(await directory.records.read(volume), null);
    await markDraining(directory.view, drained.nodeId, true);
    await parts.timelines.sweep();
    assert.equal(await directory.records.read(volume), null);
    await stage.restart([drained]);
    await stage.eventually(async () => assert.deepEqual(await stage.traces(stored), []));
  }, SEVEN_BY_HAND),

  'raises no alarm through a node that is configured but not added': staged(
    async (stage) => {
      await stage.restart(stage.cluster.spares);
      await stage.forgotten(await dropped(stage, 'gone'));
      await stage.pause(REPORTED_MS);
      await stage.restart();
      assert.deepEqual([...stage.alarmed], []);
    },
    { spareNodes: 1, listsSpares: true },
  ),

  'raises no alarm through a drained node that left a round unfinished': staged(async (stage) => {
    const [drained, six] = [stage.nodes[6]!, stage.nodes.slice(0, 6)];
    const { volume } = await stage.create('gone');
    await stage.pause(REPORTED_MS);
    const listed = [{ volume, generation: 0 }];
    await sendRound(stage, stage.nodes, 1);
    // A node that has missed the drop enters the round, and waits for a repetition that never comes.
    await sendRound(stage, [drained], 2, listed);
    await stage.drop('gone');
    await stage.pause(REPORTED_MS);
    await sendRound(stage, six, 2, listed);
    await sendRound(stage, six, 3);
    await stage.restart(six);
    assert.deepEqual([...stage.alarmed], []);
  }, SEVEN_BY_HAND),

  'raises no alarm through a drained node after a late cleanup': staged(async (stage) => {
    const drained = stage.nodes[6]!;
    const gone = await dropped(stage, 'gone');
    await markDraining(stage.directory.view, drained.nodeId, true);
    drained.kill();
    await new Rounds(stage.parts.context, membersOf(stage)).forget(NO_ROUND, await batchOf(stage, gone));
    await stage.directory.records.giveUp(gone.volume);
    await stage.restart([drained]);
    await stage.restart(stage.nodes.slice(0, 6));
    assert.deepEqual([...stage.alarmed], []);
  }, SEVEN_BY_HAND),

  'repeats a report that was two rounds behind': staged(async (stage) => {
    await stage.pause(REPORTED_MS);
    for (const number of [1, 2]) await sendRound(stage, stage.nodes.slice(0, 6), number);
    const key = 'retention/reported';
    await stage.call(stage.nodes[6]!, 'registerPrepare', { key, ballot: { number: 1, writerId: 'p' } });
    await stage.eventually(async () =>
      assert.equal((await stage.traces(`${HARD_STATE.sharedItemPrefix}register/${key}`)).length, 6),
    );
  }, SEVEN_BY_HAND),

  'learns the ballot floor although two nodes are full': staged(async (stage) => {
    const batch = await batchOf(stage, await dropped(stage, 'gone'));
    await new Rounds(stage.parts.context, membersOf(stage)).forget(NO_ROUND, batch);
    for (const { core } of stage.nodes.slice(0, 2)) Object.assign(core!.limits, { maxItems: 1 });
    await stage.create('other');
  }, BY_HAND),

  'keeps nothing of a creation that full nodes refused': staged(async (stage) => {
    await stage.forgotten(await dropped(stage, 'gone'));
    await stage.create('other');
    await stage.pause(REPORTED_MS);
    const before = await stage.traces('volume/');
    for (const { core } of stage.nodes) Object.assign(core!.limits, { maxItems: 1 });
    await assert.rejects(stage.directory.createVolume('refused'), { code: 'TOO_MANY_VOLUMES' });
    await stage.eventually(async () => {
      await stage.parts.timelines.sweep();
      assert.deepEqual(await stage.traces('volume/'), before);
    });
  }),

  'repairs no name from a node outside the bootstrap six': staged(
    async (stage) => {
      const gone = await stage.create('gone');
      const { acceptedValue: value } = await stage.peek(stage.nodes[0], 'name/gone');
      await stage.drop('gone');
      await stage.forgotten(gone);
      const copy = { key: 'name/gone', ballot: { number: 99, writerId: 'copy' }, version: 1, value };
      await stage.call(stage.nodes[6]!, 'registerAccept', copy);
      await stage.restore(stage.nodes[0], null);
      assert.equal((await stage.peek(stage.nodes[0], 'name/gone')).acceptedBallot, null);
    },
    { storageNodes: 7 },
  ),

  'deletes a segment that a damaged store revives': staged(async (stage) => {
    const gone = await stage.create('gone');
    await stage.pause(REPORTED_MS);
    const [node] = stage.nodes;
    const entries = node.files.stores.flatMap((store) =>
      store.entries.filter(({ key }) => parseKey(key)?.volume === gone.volume),
    );
    await stage.drop('gone');
    await stage.forgotten(gone);
    node.kill();
    const { key, value } = entries.find((entry) => parseKey(entry.key)?.kind === 'manifest')!;
    const store = node.files.stores[1];
    store.apply([{ type: 'put', key, value }]);
    store.sync();
    store.suspectRanges = [{ gte: key, lt: Uint8Array.of(...key, 0) }];
    await stage.restart([node]);
    await stage.pause(REPORTED_MS);
    assert.deepEqual(await stage.traces(gone.volume), []);
  }),

  'raises no alarm through a damaged journal, with two nodes down': staged(async (stage) => {
    const [node] = stage.nodes;
    const gone = await reviveInJournal(stage, node);
    for (const down of stage.nodes.slice(4)) down.kill();
    await stage.restart(stage.nodes.slice(0, 4));
    await stage.restart();
    assert.deepEqual([await stage.traces(gone.volume, 'name/gone'), [...stage.alarmed]], [[], [node.nodeId]]);
  }, BY_HAND),

  'raises no alarm through a damaged journal whose repair is interrupted': staged(async (stage) => {
    const [node] = stage.nodes;
    const gone = await reviveInJournal(stage, node);
    for (const each of stage.nodes) each.kill();
    node.start();
    await stage.pause(3_000);
    await node.stop();
    await stage.restart();
    assert.deepEqual([await stage.traces(gone.volume, 'name/gone'), [...stage.alarmed]], [[], [node.nodeId]]);
  }, BY_HAND),

  'keeps what others still read': staged(async (stage) => {
    const { directory, parts } = stage;
    const [source, preview, parent] = [
      await stage.create('source'),
      await stage.create('preview'),
      await stage.create('parent'),
    ];
    await directory.settings.swapMode(
      source.volume,
      DEFAULT_MODE,
      modeWithOrigin(parts.context, { isMasked: true }),
    );
    await directory.settings.swapMode(
      preview.volume,
      DEFAULT_MODE,
      modeWithOrigin(parts.context, { source: source.volume }),
    );
    await parts.timelines.clone({ name: 'parent', pointInTime: null }, 'child');
    await directory.names.reserve('reserved', preview.volume, 1);
    const replicas = new ClientRegister(directory.registers, membersOf(stage), parts.context.clock);
    const listing = {
      id: 'open',
      owner: null,
      subject: 'app',
      mayWrite: true,
      isInTransaction: true,
      hasState: false,
    };
    await replicas.replace('parent', 'client', null, listing);
    for (const name of ['source', 'parent']) await stage.drop(name);
    await stage.forgotten(await dropped(stage, 'other'));

    assert.equal((await readNameLineage(parts.context, source.volume)).origin.isMasked, true);
    assert.equal((await replicas.find('parent', 'client')).listing?.id, 'open');
    await assert.rejects(directory.createVolume('reserved'), /reserved by a deployment/);
    await stage.write('child');

    for (const name of ['preview', 'child']) await stage.drop(name);
    await new Forgetter(parts.context, { ...REPLICA_REGISTERS, abandonedAfterMs: 0 }, 0).run();
    for (const named of [source, parent]) await stage.forgotten(named);
    assert.deepEqual(await stage.traces('replicas-'), []);
  }),

  'waits for the grace period': staged(async (stage) => {
    const gone = await dropped(stage, 'gone');
    const { context, timelines, forgetter } = stage.parts;
    await timelines.sweep();
    stage.first.process.wallSkewMs += 7_200_000;
    await forgetter.run();
    stage.first.process.wallSkewMs -= 7_200_000;
    assert.equal((await roundAt(stage, stage.nodes[0])).number, 0);
    await new Forgetter(context, REPLICA_REGISTERS, 0).run();
    assert.deepEqual(await stage.traces(gone.volume), []);
  }, BY_HAND),
};

function membersOf({ nodes }: Stage): readonly NodeId[] {
  return nodes.slice(0, 6).map(({ nodeId }) => nodeId);
}

/** Creates, writes and drops a volume, and waits until the peers remember that. */
async function dropped(stage: Stage, name: string): Promise<NamedVolume> {
  const named = await stage.create(name);
  await stage.pause(REPORTED_MS);
  await stage.drop(name);
  await stage.pause(REPORTED_MS);
  return named;
}

/** Adds the spare node, and moves everything of a bootstrap node to it. Returns that bootstrap node. */
async function replaceBootstrapNode(stage: Stage): Promise<SimStorageNode> {
  const { operations } = stage.parts;
  const spare = stage.cluster.spares.shift()!;
  const { nodeId, az } = spare;
  const old = stage.nodes.find((node) => node.az === az)!;
  stage.nodes.push(spare);
  spare.start();
  await stage.eventually(() => operations.add(spare.config));
  for await (const progress of operations.replace(old.nodeId, nodeId, () => false))
    if (progress.kind === 'end') assert.ok(progress.movedSegments > 0);
  return old;
}

/** Forgets a volume, kills the node, and destroys its journal entries of that time. A later round survives. */
async function reviveInJournal(stage: Stage, node: SimStorageNode): Promise<NamedVolume> {
  const gone = await dropped(stage, 'gone');
  const batch = await batchOf(stage, gone);
  const { journal } = node.files;
  const before = journal.copy();
  await new Rounds(stage.parts.context, membersOf(stage)).forget(NO_ROUND, batch);
  const after = journal.copy();
  await sendRound(stage, stage.nodes, 4);
  node.kill();
  journal.ring = journal.ring.map((byte, at) => (before.ring[at] === after.ring[at] ? byte : 0));
  journal.guards.clear();
  for (const [name, bytes] of before.guards) journal.guards.set(name, bytes);
  return gone;
}

async function batchOf(stage: Stage, ...gone: readonly NamedVolume[]): Promise<ForgottenBatch> {
  const find = async ({ name }: NamedVolume) =>
    (await findTombstone(stage.parts.context, membersOf(stage), `name/${name}`, () => true))!;
  const values = await Promise.all(gone.map(find));
  const floor = Math.max(...values.map((value) => value.floor));
  return { floor, values, volumes: gone.map(({ volume }) => ({ volume, generation: 0 })) };
}

async function sendRound(
  stage: Stage,
  nodes: readonly SimStorageNode[],
  number: number,
  volumes: ForgettingRound['volumes'] = [],
): Promise<void> {
  const round = encodeRound({ ...NO_ROUND, number, members: membersOf(stage), volumes });
  for (const node of nodes) await stage.call(node, 'forget', { round });
}

async function roundAt(stage: Stage, node: SimStorageNode): Promise<ForgettingRound> {
  return decodeRound((await stage.call(node, 'forget', { round: new Uint8Array(0) })).round);
}

/** The rules for a storage node that replaces another. The simulator runs both machines (faults/replacement.ts). */
import { expect, it } from 'vitest';
import { incarnationCounter, isLaterIncarnation } from '../../../../../src/log/incarnation.ts';
import type { NodeId, PgIndex } from '../../../../../src/log/lsn.ts';
import { decodeCrashVector } from '../../../../../src/messages/crash-vector.ts';
import { runsTwiceText, whyNotVoting } from '../../../../../src/messages/voting.ts';
import { NO_EPOCH } from '../../../../../src/log/epoch.ts';
import { decodeCluster, encodeCluster } from '../../../../../src/register/codec.ts';
import type { CoreEffect } from '../../../../../storage-node/core/api/effects.ts';
import { StorageCluster, TEST_CLUSTER, TEST_NODES } from '../../../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../../../support/storage/storage-volume.ts';

const [A, B, C, D, E, F] = TEST_NODES.map(({ nodeId }) => nodeId) as [
  NodeId,
  NodeId,
  NodeId,
  NodeId,
  NodeId,
  NodeId,
];

function opened() {
  const cluster = new StorageCluster();
  const volume = new TestVolume();
  for (const node of cluster.nodeIds) cluster.ask(node, 'install', volume.install());
  cluster.advance(1_200);
  const core = (node: NodeId) => cluster.core(node)!;
  const segment = (node: NodeId) => core(node).segments.get(volume.volume, 0 as PgIndex)!;
  /** Calls `to` as another process with the id `nodeId`. */
  const callAs = (nodeId: NodeId, incarnation: string, to: NodeId, progress = 0) =>
    cluster.call(to, 'exchangeMemory', {
      clusterId: TEST_CLUSTER,
      nodeId,
      incarnation,
      progress,
      segments: [],
      registers: [],
      asks: null,
      recalls: null,
    });
  return { cluster, volume, core, segment, callAs };
}

/** A has replaced its disk. Then F goes down, E is cut off and B gets an old image, before A has fetched anything. */
function replacedBesideTwoIntact() {
  const scenario = opened();
  const { cluster, core } = scenario;
  const image = cluster.disk(B).copy();
  cluster.restart(B);
  cluster.advance(1_200);
  cluster.wipe(A);
  while (incarnationCounter(core(A).incarnation) === 0 && cluster.runOne());
  cluster.crash(F);
  for (const node of [A, B]) cluster.cut(node, E);
  cluster.putBack(B, image);
  cluster.advance(8_000);
  return scenario;
}

it('a sponsor responds only once it has stored the incarnation', () => {
  const { cluster, core, callAs } = opened();
  cluster.crash(A);
  cluster.stalledDisks.add(C);
  expect(callAs(A, '9.new', C)).toBeNull();
  callAs(A, '9.new', B);
  cluster.restart(B);
  cluster.advance(2_500);
  expect(decodeCrashVector(core(B).crashVector!).incarnations.get(A)).toBe('9.new');
});

it('a running node stops when a peer knows its successor', () => {
  const { cluster, callAs } = opened();
  callAs(A, '9.new', B);
  expect(() => cluster.advance(16_000)).toThrow(`storage node ${A} runs twice: ${B} knows a later process`);
});

it("a predecessor's reports do not make its successor suspect", () => {
  const { cluster, core, callAs } = opened();
  const old = core(A).incarnation;
  cluster.restart(A);
  cluster.advance(600);
  callAs(A, old, B, 1_000);
  expect(cluster.logs.at(-1)).toMatchObject({
    node: B,
    message: expect.stringContaining('replaced'),
    fields: { peer: A },
  });
  cluster.restart(A);
  cluster.pump();
  expect(core(A).isIntact).toBe(true);
});

it('a replacement does not recover from a process that has been replaced too', () => {
  const { cluster, core, segment, callAs } = opened();
  for (const node of [E, F]) cluster.crash(node);
  // D has a successor, which only B knows. D's own calls hang, so it does not find out.
  const step = core(D).step.bind(core(D));
  core(D).step = (event, now) => (event.kind === 'peer-reply' ? [] : step(event, now));
  callAs(D, '9.new', B);
  cluster.wipe(A);
  cluster.advance(10_000);
  expect([core(A).isSuspect, segment(A).isQuarantined]).toEqual([true, true]);
  cluster.restart(E);
  cluster.advance(10_000);
  expect(core(A).isIntact).toBe(true);
});

it('a replacement discards what a process reported before it turned out to be replaced', () => {
  const { cluster, core, segment, callAs } = replacedBesideTwoIntact();
  cluster.crash(D);
  callAs(D, '9.new', E);
  cluster.heal();
  cluster.advance(10_000);
  expect([core(A).isSuspect, segment(A).isQuarantined]).toEqual([true, true]);
});

it('a replacement counts for commits only once it has caught up with three sponsors', () => {
  const { cluster, volume } = replacedBesideTwoIntact();
  expect(cluster.ask(A, 'install', volume.install())).toMatchObject({ refusal: null, hydrated: false });
  cluster.heal();
  cluster.advance(10_000);
  expect(cluster.ask(A, 'install', volume.install())).toMatchObject({ refusal: null, hydrated: true });
});

it('a replacement adopts a promise that its predecessor could report to no peer', () => {
  const { cluster, volume, segment } = opened();
  const epoch = { number: 7, writerId: 'z' };
  for (const node of [A, B, C, D]) cluster.ask(node, 'fence', volume.fence(0, epoch));
  cluster.wipe(A);
  cluster.advance(8_000);
  expect([segment(A).isQuarantined, segment(A).promised]).toEqual([false, epoch]);
});

it('a successor reports that its id runs twice, until its predecessor is off', () => {
  const { cluster, core, callAs } = opened();
  const old = core(A).incarnation;
  const textAfter = (ms: number) => {
    cluster.advance(ms);
    return runsTwiceText(cluster.ask(A, 'status', { clusterId: '' }));
  };
  cluster.wipe(A);
  expect(textAfter(5_000)).toBeNull();
  callAs(A, old, B);
  expect(textAfter(16_000)).toContain('the machine that it replaced is still on');
  expect(textAfter(60_000)).toBeNull();
});

it('a replacement is later than a restart of which no peer has heard', () => {
  const { cluster, core } = opened();
  const unheard = `${incarnationCounter(core(A).incarnation) + 1}.zzz`;
  cluster.wipe(A);
  cluster.advance(5_000);
  expect(isLaterIncarnation(core(A).incarnation, unheard)).toBe(true);
});

it("a node stops when a peer's first response, which comes late, names its replacement", () => {
  const { cluster, core, callAs } = opened();
  cluster.cut(A, F);
  cluster.restart(A);
  cluster.advance(3_000);
  const step = core(A).step.bind(core(A));
  core(A).step = (event, now) => (event.kind === 'request' ? [] : step(event, now));
  callAs(A, '1001.new', F);
  cluster.heal();
  expect(() => cluster.advance(16_000)).toThrow(`storage node ${A} runs twice: ${F} knows`);
});

it.each([[[A, B, C, D]], [[A, B, C, D, E]]])(
  '%j started without their disks, and are intact once they have them again',
  (nodes) => {
    const { cluster, core } = opened();
    const images = nodes.map((node) => cluster.disk(node).copy());
    for (const node of nodes) cluster.wipe(node);
    cluster.advance(20_000);
    expect(whyNotVoting(cluster.ask(A, 'status', { clusterId: '' }))).toContain('it lost data');
    for (const [i, node] of nodes.entries()) cluster.putBack(node, images[i]!);
    cluster.advance(5_000);
    expect(cluster.nodeIds.filter((node) => !core(node).isIntact)).toEqual([]);
  },
);

it('four empty nodes name the missing disks, and recover once a third one turns up', () => {
  const { cluster, core } = opened();
  const image = cluster.disk(D).copy();
  for (const node of [A, B, C, D]) cluster.wipe(node);
  cluster.advance(20_000);
  const warnings = cluster.logs.filter(({ node, message }) => node === A && message.includes('three intact'));
  expect(warnings.map(({ message }) => message)).toEqual([
    expect.stringContaining(`but ${B}, ${C}, ${D} are`),
  ]);
  cluster.putBack(D, image);
  cluster.advance(20_000);
  expect(cluster.nodeIds.filter((node) => !core(node).isIntact)).toEqual([]);
});

it.each(['crash', 'wipe'] as const)(
  'waiting empty nodes form no cluster when they restart without the survivors: %s',
  (how) => {
    const { cluster, core } = opened();
    const empty = [A, B, C, D];
    for (const node of empty) cluster.wipe(node);
    cluster.advance(5_000);
    for (const node of [E, F]) cluster[how](node);
    for (const node of empty) cluster.restart(node);
    cluster.advance(20_000);
    expect(empty.map((node) => incarnationCounter(core(node).incarnation))).toEqual([0, 0, 0, 0]);
  },
);

it('an empty node that no peer can call finds out when three have started', () => {
  const { cluster, core } = opened();
  const image = cluster.disk(D).copy();
  for (const node of [A, B, C, D]) cluster.wipe(node);
  cluster.advance(5_000);
  const step = core(A).step.bind(core(A));
  core(A).step = (event, now) => (event.kind === 'request' ? [] : step(event, now));
  cluster.putBack(D, image);
  cluster.advance(20_000);
  expect(incarnationCounter(core(A).incarnation)).toBeGreaterThan(0);
});

const intactNodes = (cluster: StorageCluster) =>
  cluster.nodeIds.filter((node) => cluster.core(node)?.isIntact);
const SPARES = ['az1-c', 'az2-c', 'az3-c'].map((id) => ({
  nodeId: id as NodeId,
  az: id.slice(0, 3),
  address: id,
}));

const CONSTANTS = { lal: 1_000, leaseTermMs: 500, defaultPgPages: 16 };

/** A cluster that was created as a compute node does it, with a volume on the first six nodes. */
function created(spares = SPARES.slice(0, 0)) {
  const nodes = [...TEST_NODES, ...spares];
  const cluster = new StorageCluster({ nodes, needsCreation: true });
  const value = encodeCluster({
    format: 1,
    clusterId: TEST_CLUSTER,
    nodes,
    draining: [],
    constants: CONSTANTS,
  });
  const accept = (node: NodeId, clusterId: string, key: string, bytes: Uint8Array) =>
    cluster.ask(node, 'registerAccept', {
      clusterId,
      key,
      ballot: { number: 1, writerId: 'w' },
      version: 1,
      value: bytes,
    });
  for (const clusterId of ['', TEST_CLUSTER])
    for (const { nodeId } of nodes) accept(nodeId, clusterId, 'cluster', value);
  const volume = new TestVolume();
  for (const { nodeId } of TEST_NODES) cluster.ask(nodeId, 'install', volume.install());
  cluster.advance(1_200);
  const images = new Map(cluster.nodeIds.map((node) => [node, cluster.disk(node).copy()]));
  const mount = (mounted: readonly NodeId[]): void => {
    for (const node of mounted) cluster.putBack(node, images.get(node)!);
    cluster.advance(8_000);
  };
  return { cluster, volume, accept, mount };
}

it('spares do not let four empty nodes outrank their disks', () => {
  const { cluster, mount } = created(SPARES);
  for (const node of [A, B, C, D]) cluster.wipe(node);
  cluster.advance(10_000);
  mount([A, B, C, D]);
  expect(intactNodes(cluster)).toEqual(cluster.nodeIds);
});

it('four empty nodes that vouched for each other do not outrank their disks', () => {
  const { cluster, mount } = created();
  for (const node of [E, F]) cluster.crash(node);
  for (const node of [A, B, C, D]) cluster.wipe(node);
  for (let starts = 0; starts < 3; starts++) {
    for (const node of [A, B, C, D]) cluster.restart(node);
    cluster.advance(3_000);
  }
  for (const node of [E, F]) cluster.restart(node);
  cluster.advance(10_000);
  mount([A, B, C, D]);
  expect(intactNodes(cluster)).toEqual(cluster.nodeIds);
});

it('four old images do not outrank the newer disks', () => {
  const { cluster, volume, mount } = created();
  for (const node of cluster.nodeIds)
    cluster.ask(node, 'fence', volume.fence(0, { number: 7, writerId: 'z' }));
  cluster.advance(1_200);
  const newer = [A, B, C, D].map((node) => cluster.disk(node).copy());
  mount([A, B, C, D]);
  expect(intactNodes(cluster)).toEqual([E, F]);
  for (const [i, node] of [A, B, C, D].entries()) cluster.putBack(node, newer[i]!);
  cluster.advance(8_000);
  expect(intactNodes(cluster)).toEqual(cluster.nodeIds);
});

it('a peer that is still recovering lets no fourth disk be outranked', () => {
  const { cluster, mount } = created();
  for (const node of [A, B, C]) {
    cluster.wipe(node);
    const core = cluster.core(node)!;
    const step = core.step.bind(core);
    core.step = (event, now) =>
      event.kind === 'peer-reply' && event.reply.method === 'pullRecords' ? [] : step(event, now);
  }
  cluster.advance(5_000);
  cluster.wipe(D);
  cluster.advance(5_000);
  mount([A, B, C, D]);
  expect(intactNodes(cluster)).toEqual(cluster.nodeIds);
});

it('six empty nodes do not pass for the cluster that a running compute node names', () => {
  const { cluster, accept, mount } = created();
  for (const node of cluster.nodeIds) cluster.wipe(node);
  cluster.advance(10_000);
  expect(accept(A, TEST_CLUSTER, 'name/main', Uint8Array.of(1)).refusal?.message).toContain(
    'failed to mount',
  );
  mount(cluster.nodeIds);
  expect(intactNodes(cluster)).toEqual(cluster.nodeIds);
});

it('six empty seats do not take the word of a spare, which remembers nothing of them', () => {
  const { cluster, accept } = created(SPARES);
  for (const { nodeId } of TEST_NODES) cluster.crash(nodeId);
  const core = cluster.core(SPARES[0]!.nodeId)!;
  const step = core.step.bind(core);
  // No seat has ever called this spare.
  const forgetful = (effect: CoreEffect): CoreEffect[] => {
    if (effect.kind === 'persist') return [{ ...effect, whenDurable: effect.whenDurable.flatMap(forgetful) }];
    if (effect.kind !== 'reply' || effect.reply.method !== 'exchangeMemory')
      return effect.kind === 'call' ? [] : [effect];
    const { body } = effect.reply;
    const recalls = body.recalls && {
      ...body.recalls,
      incarnation: '',
      segments: [],
      registers: [],
      packed: [],
      progress: 0,
    };
    return [{ ...effect, reply: { method: 'exchangeMemory', body: { ...body, recalls } } }];
  };
  core.step = (event, now) => step(event, now).flatMap(forgetful);
  for (const { nodeId } of SPARES.slice(1)) cluster.crash(nodeId);
  for (const { nodeId } of TEST_NODES) cluster.wipe(nodeId);
  cluster.advance(10_000);
  expect(accept(A, TEST_CLUSTER, 'name/main', Uint8Array.of(1)).refusal?.message).toContain(
    'failed to mount',
  );
});

it('a first value that empty nodes have accepted for another cluster harms no disk', () => {
  const { cluster, mount } = created();
  for (const node of cluster.nodeIds) cluster.wipe(node);
  cluster.advance(1_000);
  const value = encodeCluster({
    format: 1,
    clusterId: 'othercluster0001',
    nodes: TEST_NODES,
    draining: [],
    constants: CONSTANTS,
  });
  const first = { clusterId: '', key: 'cluster', ballot: { number: 9, writerId: 'z' }, version: 1, value };
  for (const node of cluster.nodeIds) cluster.ask(node, 'registerAccept', first);
  cluster.advance(1_200);
  for (const node of [A, B, C]) mount([node]);
  expect(intactNodes(cluster)).toEqual(cluster.nodeIds);
  const peek = { clusterId: TEST_CLUSTER, key: 'cluster', ballot: NO_EPOCH };
  expect(decodeCluster(cluster.ask(F, 'registerPrepare', peek).acceptedValue).clusterId).toBe(TEST_CLUSTER);
});

it('an empty node hears only one cluster, and recalls nothing of it', () => {
  const cluster = new StorageCluster({ absent: [B, C, D, E, F] });
  const report = (clusterId: string, incarnation: string) =>
    cluster.ask(A, 'exchangeMemory', {
      clusterId,
      nodeId: B,
      incarnation,
      segments: [],
      registers: [],
      asks: { after: '' },
      recalls: null,
    });
  expect(report('othercluster0001', '7.other')).toMatchObject({
    refusal: null,
    recalls: { incarnation: '' },
  });
  expect(report(TEST_CLUSTER, '1.own').refusal?.code).toBe('WRONG_CLUSTER');
  cluster.advance(1_000);
  cluster.restart(A);
  expect(report(TEST_CLUSTER, '1.own').refusal).toBeNull();
  expect(
    [
      ...cluster
        .disk(A)
        .crash({ chance: () => 0 })
        .hardState.keys(),
    ].join(),
  ).not.toContain(B);
});

it('an old disk does not trust a peer that has lost its memory of the successor', () => {
  const { cluster, mount } = created();
  for (const node of [E, F]) cluster.crash(node);
  cluster.wipe(A);
  cluster.advance(8_000);
  for (const node of [A, C, D]) cluster.crash(node);
  cluster.wipe(B);
  for (const node of [E, F]) cluster.restart(node);
  mount([A]);
  expect(intactNodes(cluster)).not.toContain(A);
  for (const node of [C, D]) cluster.restart(node);
  cluster.advance(10_000);
  expect(intactNodes(cluster)).toEqual(cluster.nodeIds);
});

it.each([false, true])(
  'three lost disks recover without a spare, unless a register names it: %s',
  (isNamed) => {
    const { cluster, accept } = created(SPARES.slice(2));
    const spare = SPARES[2]!.nodeId;
    if (isNamed) accept(E, TEST_CLUSTER, 'volume/other', new TextEncoder().encode(`on ${spare}`));
    cluster.crash(spare);
    for (const node of [A, B, C]) cluster.wipe(node);
    cluster.advance(15_000);
    expect(intactNodes(cluster)).toEqual(isNamed ? [D, E, F] : [A, B, C, D, E, F]);
  },
);

it('a node with a short list counts the responses of all seats', () => {
  const { cluster } = created();
  const bootstrap = TEST_NODES.slice(0, 3);
  const disks = new Map(cluster.nodeIds.map((node) => [node, cluster.disk(node)]));
  const restarted = new StorageCluster({ bootstrap, disks, absent: [F] });
  restarted.advance(5_000);
  expect(intactNodes(restarted)).toEqual([A, B, C, D, E]);
});

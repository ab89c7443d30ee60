import { describe, expect, test } from 'vitest';
import { incarnationCounter } from '../../../../../src/log/incarnation.ts';
import { NO_EPOCH } from '../../../../../src/log/epoch.ts';
import type { Lsn, NodeId, PgIndex } from '../../../../../src/log/lsn.ts';
import { encodeCluster } from '../../../../../src/register/codec.ts';
import type { ClusterNode } from '../../../../../src/register/values.ts';
import { StorageCluster, TEST_CLUSTER, TEST_NODES } from '../../../../support/storage/storage-cluster.ts';
import type { TestDisk } from '../../../../support/storage/storage-disk.ts';
import { TestVolume } from '../../../../support/storage/storage-volume.ts';

const [A, B, C, D, E, F] = TEST_NODES.map(({ nodeId }) => nodeId) as [
  NodeId,
  NodeId,
  NodeId,
  NodeId,
  NodeId,
  NodeId,
];
/** This is longer than the lag of peer memory. */
const REPORTED_MS = 1_200;
const epoch = (number: number) => ({ number, writerId: 'z' });
const ballot = (number: number) => ({ number, writerId: 'p' });

function clusterValue(nodes: readonly ClusterNode[]): Uint8Array {
  return encodeCluster({
    format: 1,
    clusterId: TEST_CLUSTER,
    nodes,
    draining: [],
    constants: { lal: 1000, leaseTermMs: 500, defaultPgPages: 8 },
  });
}

/** Sets up six nodes with one volume. All nodes have its four records, and know that their peers do. */
function opened(options: ConstructorParameters<typeof StorageCluster>[0] = {}) {
  const cluster = new StorageCluster(options);
  const volume = new TestVolume();
  const value = clusterValue(TEST_NODES);
  const accept = (
    key: string,
    number: number,
    bytes: Uint8Array,
    nodes: readonly NodeId[] = cluster.nodeIds,
  ) => {
    for (const node of nodes) {
      const body = { clusterId: key === 'cluster' ? '' : TEST_CLUSTER, key, ballot: ballot(number) };
      cluster.ask(node, 'registerAccept', { ...body, version: 1, value: bytes });
    }
  };
  const append = (count = 4, nodes: readonly NodeId[] = cluster.nodeIds) => {
    const records = volume.writeMany(count, 4);
    for (const node of nodes) cluster.ask(node, 'append', volume.append(records));
  };
  accept('cluster', 1, value);
  for (const node of cluster.nodeIds) cluster.ask(node, 'install', volume.install());
  append();
  cluster.advance(REPORTED_MS);
  const segment = (node: NodeId) => {
    const found = cluster.core(node)?.segments.get(volume.volume, 0 as PgIndex);
    if (found === undefined || found === null) throw new Error('no segment');
    return found;
  };
  const peek = (node: NodeId, key: string) =>
    cluster.ask(node, 'registerPrepare', { clusterId: TEST_CLUSTER, key, ballot: NO_EPOCH });
  return { cluster, volume, accept, append, segment, peek };
}

function isolate(cluster: StorageCluster, node: NodeId, from: readonly NodeId[] = cluster.nodeIds): void {
  for (const other of from) if (other !== node) cluster.cut(node, other);
}

describe('a node restored from an old disk image', () => {
  test('keeps the promise that the image does not know', () => {
    const { cluster, volume, segment } = opened();
    const image = cluster.disk(A).copy();
    for (const node of cluster.nodeIds) cluster.ask(node, 'fence', volume.fence(0, epoch(7)));
    cluster.advance(REPORTED_MS);
    cluster.putBack(A, image);
    cluster.pump();
    expect(segment(A).promised).toEqual(epoch(7));
    expect(cluster.ask(A, 'fence', volume.fence(0, epoch(5))).refusal?.code).toBe('STALE_EPOCH');
    // The node may have less than it acknowledged.
    expect(cluster.ask(A, 'fence', volume.fence(0, epoch(8)))).toMatchObject({
      promised: true,
      intact: false,
    });
    // The node keeps the promise across a restart, as if it had never lost it.
    cluster.restart(A);
    cluster.pump();
    expect(segment(A).promised).toEqual(epoch(8));
    expect(segment(A).quarantine?.kind).toBe('damaged');
  });

  test('acknowledges nothing until it holds what it had acknowledged', () => {
    const { cluster, volume, append, segment } = opened();
    const image = cluster.disk(A).copy();
    append(6);
    cluster.advance(REPORTED_MS);
    cluster.putBack(A, image);
    cluster.pump();
    expect(segment(A)).toMatchObject({ scl: 4, watermark: 10, quarantine: { kind: 'damaged' } });
    const next = volume.writeMany(2, 4);
    expect(cluster.ask(A, 'append', volume.append(next)).refusal?.code).toBe('QUARANTINED');
    cluster.advance(6_000);
    expect(segment(A)).toMatchObject({ scl: 10, quarantine: null });
    expect(cluster.core(A)?.isIntact).toBe(true);
    expect(cluster.ask(A, 'append', volume.append(next)).scl).toBe(12);
  });

  test('votes in no register before it has heard what the others hold', () => {
    const { cluster, accept, peek } = opened();
    accept('name/main', 3, Uint8Array.of(3));
    cluster.advance(REPORTED_MS);
    const image = cluster.disk(A).copy();
    accept('name/main', 5, Uint8Array.of(5));
    accept('name/other', 2, Uint8Array.of(2));
    const prepare = { clusterId: TEST_CLUSTER, key: 'name/main', ballot: ballot(9) };
    cluster.ask(A, 'registerPrepare', prepare);
    cluster.advance(REPORTED_MS);
    cluster.putBack(A, image);
    cluster.pump();
    expect(peek(A, 'name/main').refusal?.code).toBe('QUARANTINED');
    // This includes a register for which it has no state.
    expect(peek(A, 'name/other').refusal?.code).toBe('QUARANTINED');
    cluster.advance(3_000);
    expect(peek(A, 'name/main')).toMatchObject({ promisedBallot: ballot(9), acceptedBallot: ballot(5) });
    expect(peek(A, 'name/other')).toMatchObject({ acceptedBallot: ballot(2) });
  });

  test('uses a newer incarnation than any it had, and requests no second repair', () => {
    const { cluster } = opened();
    const image = cluster.disk(A).copy();
    for (let start = 0; start < 3; start += 1) {
      cluster.restart(A);
      cluster.pump();
    }
    const before = incarnationCounter(cluster.core(A)?.incarnation ?? '');
    cluster.advance(REPORTED_MS);
    cluster.putBack(A, image);
    cluster.pump();
    // Nothing else had changed, so only the incarnations reveal the rollback.
    expect(cluster.core(A)?.isIntact).toBe(false);
    expect(incarnationCounter(cluster.core(A)?.incarnation ?? '')).toBeGreaterThan(before);
    cluster.advance(6_000);
    expect(cluster.core(A)?.isIntact).toBe(true);
    cluster.restart(A);
    cluster.pump();
    expect(cluster.core(A)?.isIntact).toBe(true);
  });

  test('is detected once, although its peers keep reporting it until it is repaired', () => {
    const { cluster, volume, segment } = opened();
    const image = cluster.disk(A).copy();
    volume.takeOver('w2');
    for (const node of cluster.nodeIds) cluster.call(node, 'fence', volume.fence());
    for (const node of cluster.nodeIds) cluster.call(node, 'install', volume.install());
    cluster.advance(REPORTED_MS);
    // An unfinished takeover keeps it from getting the new manifest, so every peer hears that it has the old
    // one.
    for (const node of cluster.nodeIds) cluster.ask(node, 'fence', volume.fence(0, epoch(9)));
    cluster.advance(REPORTED_MS);
    cluster.putBack(A, image);
    cluster.advance(6_000);
    expect(segment(A).installedEpoch?.number).toBe(1);
    const found = cluster.logs.filter(({ message }) =>
      message.includes('may have lost promised or acknowledged state'),
    );
    expect(found).toHaveLength(1);
  });

  test('is detected together with another one', () => {
    const { cluster, volume, append, segment, accept, peek } = opened();
    const images = [A, B].map((node) => cluster.disk(node).copy());
    append(6);
    accept('name/main', 5, Uint8Array.of(5));
    volume.takeOver('w2');
    for (const node of cluster.nodeIds) cluster.call(node, 'fence', volume.fence());
    for (const node of cluster.nodeIds) cluster.call(node, 'install', volume.install());
    cluster.advance(REPORTED_MS);
    for (const node of [A, B]) cluster.crash(node);
    for (const [i, node] of [A, B].entries()) cluster.putBack(node, images[i] as TestDisk);
    cluster.pump();
    for (const node of [A, B]) {
      expect(segment(node)).toMatchObject({
        promised: volume.epoch,
        watermark: 10,
        quarantine: { kind: 'damaged' },
      });
      expect(peek(node, 'name/main').refusal).not.toBeNull();
    }
    cluster.advance(8_000);
    for (const node of [A, B]) {
      expect(segment(node)).toMatchObject({ scl: 10, quarantine: null });
      expect(peek(node, 'name/main').acceptedBallot).toEqual(ballot(5));
    }
  });

  test('is detected late when the peers that know respond late, and its incarnation does not mislead the writer', () => {
    const { cluster, append, segment } = opened();
    const image = cluster.disk(A).copy();
    // B, C and D hear nothing more of A.
    for (const node of [B, C, D]) cluster.cut(A, node);
    append(6);
    cluster.advance(REPORTED_MS);
    cluster.heal();
    for (const node of [E, F]) cluster.cut(A, node);
    cluster.putBack(A, image);
    cluster.pump();
    expect(cluster.core(A)?.incarnation).toMatch(/^0\./);
    cluster.advance(2_100);
    const { incarnation } = cluster.core(A) ?? {};
    expect(segment(A).quarantine).toBeNull();
    cluster.heal();
    cluster.advance(600);
    expect(
      cluster.logs.some(
        ({ node, message }) => node === A && message.includes('may have lost promised or acknowledged state'),
      ),
    ).toBe(true);
    expect(segment(A).watermark).toBe(10);
    cluster.advance(6_000);
    expect(segment(A)).toMatchObject({ scl: 10, quarantine: null });
    expect(incarnationCounter(incarnation ?? '')).toBeGreaterThan(0);
  });
});

describe('a node that lost its disk', () => {
  test('is not mistaken for a new node, and recovers everything', () => {
    const { cluster, volume, accept, peek, segment } = opened();
    accept('name/main', 5, Uint8Array.of(5));
    cluster.advance(REPORTED_MS);
    cluster.wipe(A);
    cluster.pump();
    expect(peek(A, 'name/main').refusal).not.toBeNull();
    const fenced = cluster.ask(A, 'fence', volume.fence(0, volume.epoch));
    expect(fenced).toMatchObject({ promised: true, intact: false, scl: 0, watermark: 4 });
    cluster.advance(8_000);
    expect(cluster.core(A)?.clusterId).toBe(TEST_CLUSTER);
    expect(peek(A, 'name/main').acceptedBallot).toEqual(ballot(5));
    expect(segment(A)).toMatchObject({ scl: 4, promised: volume.epoch });
  });

  test('holds acknowledgements of a new epoch for a lease term: it may have granted a lease', () => {
    const { cluster, volume } = opened();
    cluster.wipe(A);
    cluster.pump();
    cluster.ask(A, 'fence', volume.fence(0, epoch(9)));
    expect(cluster.core(A)?.leases.heldUntilMs(volume.volume, epoch(9))).toBeGreaterThan(cluster.nowMs);
  });
});

describe('beyond the bootstrap six', () => {
  test('a node that lost its disk learns from the others of a protection group that none of the six has', () => {
    const more = ['az1-c', 'az1-d', 'az2-c', 'az2-d', 'az3-c', 'az3-d'].map((nodeId) => ({
      nodeId: nodeId as NodeId,
      az: nodeId.slice(0, 3),
      address: `${nodeId}:7100`,
    }));
    const [lost] = more.map(({ nodeId }) => nodeId) as [NodeId];
    const nodes = [...TEST_NODES, ...more];
    const cluster = new StorageCluster({ nodes, bootstrap: TEST_NODES });
    const value = clusterValue(nodes);
    for (const { nodeId } of TEST_NODES) {
      const body = { clusterId: TEST_CLUSTER, key: 'cluster', ballot: ballot(1), version: 1, value };
      cluster.ask(nodeId, 'registerAccept', body);
    }
    const volume = new TestVolume();
    volume.members = more.map(({ nodeId }) => nodeId);
    for (const node of volume.members) cluster.ask(node, 'install', volume.install());
    cluster.advance(REPORTED_MS);
    const records = volume.writeMany(4, 4);
    for (const node of volume.members) cluster.ask(node, 'append', volume.append(records));
    cluster.advance(REPORTED_MS);
    expect(cluster.core(lost)?.isIntact).toBe(true);

    cluster.wipe(lost);
    cluster.pump();
    expect(cluster.core(lost)?.isIntact).toBe(false);
    while (!cluster.call(lost, 'fence', volume.fence())?.promised && cluster.nowMs < 60_000)
      cluster.advance(50);
    expect(cluster.ask(lost, 'fence', volume.fence())).toMatchObject({ promised: true, intact: false });
    cluster.advance(8_000);
    expect(cluster.core(lost)?.isIntact).toBe(true);
    expect(cluster.ask(lost, 'fence', volume.fence())).toMatchObject({ intact: true, scl: 4 });
  });
});

describe('while a node queries its peers', () => {
  test('it neither promises nor acknowledges, but still serves reads', () => {
    const { cluster, volume } = opened();
    for (const node of cluster.nodeIds) cluster.ask(node, 'append', volume.append([], { vdl: 4 as Lsn }));
    cluster.crash(A);
    isolate(cluster, A);
    cluster.restart(A);
    cluster.advance(400);
    const code = (reply: { refusal: { code: string } | null }) => reply.refusal?.code;
    const register = { clusterId: TEST_CLUSTER, key: 'name/x', ballot: ballot(4) };
    expect(code(cluster.ask(A, 'fence', volume.fence(0, epoch(9))))).toBe('UNAVAILABLE');
    expect(code(cluster.ask(A, 'install', volume.install()))).toBe('UNAVAILABLE');
    expect(code(cluster.ask(A, 'append', volume.append(volume.writeMany(1, 4))))).toBe('UNAVAILABLE');
    expect(code(cluster.ask(A, 'registerPrepare', register))).toBe('UNAVAILABLE');
    const proposal = { ...register, version: 1, value: Uint8Array.of(1) };
    expect(code(cluster.ask(A, 'registerAccept', proposal))).toBe('UNAVAILABLE');
    expect(code(cluster.ask(A, 'registerList', { clusterId: TEST_CLUSTER, prefix: '' }))).toBe('UNAVAILABLE');
    const { volume: id, epoch: current } = volume;
    const heartbeat = cluster.ask(A, 'heartbeat', {
      clusterId: TEST_CLUSTER,
      sequence: 1,
      computeId: 'c',
      computeUrl: '',
      volumes: [
        { volume: id, epoch: current, release: false, pgs: [], retention: new Uint8Array(0), keep: false },
      ],
    });
    expect(heartbeat.grants[0]).toMatchObject({ granted: false, refusal: { code: 'UNAVAILABLE' } });
    expect(cluster.ask(A, 'status', { clusterId: TEST_CLUSTER }).refusal).toBeNull();
    expect(cluster.ask(A, 'readPages', volume.readPages([1, 2], { lsn: 4 as Lsn })).refusal).toBeNull();
  });

  test('it waits at most two seconds for all five, and indefinitely for three', () => {
    const { cluster, volume, segment } = opened();
    cluster.crash(A);
    isolate(cluster, A, [D, E, F]);
    cluster.restart(A);
    cluster.pump();
    const fence = () => cluster.ask(A, 'fence', volume.fence(0, segment(B).promised)).promised;
    cluster.advance(5_000);
    expect(fence()).toBe(false);
    cluster.heal();
    isolate(cluster, A, [E, F]);
    cluster.advance(200);
    expect(fence()).toBe(true);

    cluster.crash(A);
    cluster.restart(A);
    cluster.advance(1_900);
    expect(fence()).toBe(false);
    cluster.advance(200);
    expect(fence()).toBe(true);
    expect(cluster.core(A)?.isIntact).toBe(true);
  });

  test('it continues immediately once five have responded', () => {
    const { cluster, volume, segment } = opened();
    cluster.restart(A);
    cluster.pump();
    expect(cluster.ask(A, 'fence', volume.fence(0, segment(B).promised)).promised).toBe(true);
  });

  test('six that start together respond to each other, in whatever order they connect', () => {
    const { cluster, segment } = opened();
    for (const node of cluster.nodeIds) cluster.crash(node);
    for (const node of cluster.nodeIds) {
      cluster.restart(node);
      cluster.pump();
    }
    for (const node of cluster.nodeIds) {
      expect(cluster.core(node)?.isIntact).toBe(true);
      expect(segment(node)).toMatchObject({ scl: 4, quarantine: null });
    }
  });
});

describe('peer memory', () => {
  test('does not count against a node when a committed manifest has cut the records', () => {
    const { cluster, volume, segment } = opened();
    const ghosts = volume.writeMany(3, 4);
    cluster.ask(A, 'append', volume.append(ghosts));
    cluster.advance(REPORTED_MS);
    volume.takeOver('w2', 4 as Lsn);
    for (const node of cluster.nodeIds) cluster.call(node, 'fence', volume.fence());
    for (const node of cluster.nodeIds) cluster.call(node, 'install', volume.install());
    cluster.advance(600);
    cluster.restart(A);
    cluster.pump();
    expect(segment(A)).toMatchObject({ scl: 4, quarantine: null });
    expect(cluster.core(A)?.isIntact).toBe(true);
    cluster.advance(3_000);
    cluster.restart(A);
    cluster.pump();
    expect(cluster.core(A)?.isIntact).toBe(true);
  });

  test('contains only what is durable', () => {
    const { cluster, volume } = opened();
    cluster.stalledDisks.add(A);
    cluster.call(A, 'fence', volume.fence(0, epoch(9)));
    cluster.advance(REPORTED_MS);
    // The promise was never durable or acknowledged, so the node may forget it.
    cluster.crash(A);
    cluster.stalledDisks.clear();
    cluster.restart(A);
    cluster.pump();
    expect(cluster.core(A)?.isIntact).toBe(true);
  });

  test('survives a restart of the node that keeps it', () => {
    const { cluster, volume, segment } = opened();
    const image = cluster.disk(A).copy();
    cluster.ask(A, 'fence', volume.fence(0, epoch(9)));
    cluster.advance(REPORTED_MS);
    cluster.crash(A);
    for (const node of [B, C, D, E, F]) cluster.restart(node);
    cluster.pump();
    cluster.putBack(A, image);
    cluster.pump();
    expect(segment(A).promised).toEqual(epoch(9));
  });

  test('is not overwritten by reports from an old image', () => {
    const { cluster, volume, segment } = opened();
    const image = cluster.disk(A).copy();
    cluster.ask(A, 'fence', volume.fence(0, epoch(9)));
    cluster.advance(REPORTED_MS);
    // The node reaches only two peers, and goes down again before it has enough responses.
    cluster.crash(A);
    isolate(cluster, A, [D, E, F]);
    cluster.putBack(A, image);
    cluster.advance(3_000);
    cluster.heal();
    isolate(cluster, A, [E, F]);
    cluster.putBack(A, image);
    cluster.advance(3_000);
    expect(segment(A).promised).toEqual(epoch(9));
  });

  test('costs nothing while nothing changes, and otherwise two calls per second for each pair of nodes', () => {
    const { cluster, append } = opened();
    cluster.advance(2_000);
    cluster.callCounts.clear();
    cluster.advance(5_000);
    expect(cluster.callCounts.get('exchangeMemory')).toBeUndefined();
    for (let i = 0; i < 50; i += 1) {
      append(1);
      cluster.advance(100);
    }
    expect(cluster.callCounts.get('exchangeMemory')).toBeGreaterThan(100);
    expect(cluster.callCounts.get('exchangeMemory')).toBeLessThanOrEqual(30 * 11);
  });
});

describe('damage to the journal', () => {
  test('is remembered across restarts until it is repaired', () => {
    const { cluster, append, segment } = opened();
    append(2);
    cluster.restart(A, { loseDurableEntries: 1 });
    cluster.pump();
    for (let start = 0; start < 2; start += 1) {
      cluster.restart(A);
      cluster.pump();
      expect(segment(A).quarantine?.kind).toBe('damaged');
    }
    cluster.advance(6_000);
    expect(cluster.core(A)?.isIntact).toBe(true);
    cluster.restart(A);
    cluster.pump();
    expect(segment(A).quarantine).toBeNull();
  });
});

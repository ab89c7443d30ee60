/** Tests the start and the repair of a node whose state needs many batches and pages. */
import { describe, expect, it } from 'vitest';
import { NO_EPOCH } from '../../../../../src/log/epoch.ts';
import type { NodeId, PgIndex } from '../../../../../src/log/lsn.ts';
import { encodeAcceptor } from '../../../../../src/register/acceptor.ts';
import type { CoreEffect, CoreEvent } from '../../../../../storage-node/core/api/effects.ts';
import { HARD_STATE } from '../../../../../storage-node/core/api/keys.ts';
import { StorageCluster, TEST_CLUSTER, TEST_NODES } from '../../../../support/storage/storage-cluster.ts';
import { TestDisk } from '../../../../support/storage/storage-disk.ts';
import { TestVolume } from '../../../../support/storage/storage-volume.ts';

const [A, B, C, D, E, F] = TEST_NODES.map(({ nodeId }) => nodeId) as [
  NodeId,
  NodeId,
  NodeId,
  NodeId,
  NodeId,
  NodeId,
];
const ballot = (number: number) => ({ number, writerId: 'p' });
const peek = (cluster: StorageCluster, key: string) =>
  cluster.call(A, 'registerPrepare', { clusterId: TEST_CLUSTER, key, ballot: NO_EPOCH });

type Step = (event: CoreEvent) => CoreEffect[];

function intercept(
  cluster: StorageCluster,
  node: NodeId,
  around: (event: CoreEvent, step: Step) => CoreEffect[],
): void {
  const core = cluster.core(node)!;
  const step = core.step.bind(core);
  core.step = (event, now) => around(event, (passed) => step(passed, now));
}

/** Tells `peer`, in A's name, that A has made this promise for these keys. */
function report(cluster: StorageCluster, peer: NodeId, keys: readonly string[], promised = ballot(9)): void {
  const registers = keys.map((key) => ({ key, promised, acceptedBallot: null, acceptedVersion: 0 }));
  const sender = { clusterId: TEST_CLUSTER, nodeId: A, incarnation: cluster.core(A)!.incarnation };
  cluster.ask(peer, 'exchangeMemory', { ...sender, segments: [], registers, asks: null, recalls: null });
}

it('loads many segments with few queries, each with its own pages and log', () => {
  const cluster = new StorageCluster({
    nodes: TEST_NODES.slice(0, 1),
    ringEntries: 1,
    limits: { roundAgeMs: 0 },
  });
  // Some ids are prefixes of others, and they are not created in key order.
  const volumes = Array.from({ length: 200 }, (_, at) => new TestVolume(`v${(at * 7) % 200}`));
  for (const [at, volume] of volumes.entries()) {
    cluster.ask(A, 'install', volume.install());
    if (at % 5 > 0)
      cluster.ask(A, 'append', volume.append(volume.writeMany(at % 5, 1), { vdl: volume.lastLsn }));
  }
  cluster.advance(3_000);
  for (const volume of volumes.slice(0, 5)) cluster.ask(A, 'append', volume.append(volume.writeMany(2, 1)));
  const states = () =>
    volumes.map(({ volume }) => {
      const { scl, coalesced, isQuarantined, storedPages } = cluster
        .core(A)!
        .segments.get(volume, 0 as PgIndex)!;
      return { scl, coalesced, isQuarantined, pageBytes: storedPages.bytes };
    });
  const before = states();
  expect(before.map(({ coalesced }) => coalesced)).toEqual(volumes.map((_, at) => at % 5));
  let queries = 0;
  cluster.restart(A);
  intercept(cluster, A, (event, step) => {
    if (event.kind === 'query-result') queries += event.results.length;
    return step(event);
  });
  cluster.pump();
  expect(states()).toEqual(before);
  expect(queries).toBeLessThan(20);
});

describe('a recollection of several pages', () => {
  function withLongMemoryAt(peer: NodeId): StorageCluster {
    const cluster = new StorageCluster();
    for (const node of cluster.nodeIds) cluster.ask(node, 'install', new TestVolume().install());
    cluster.advance(1_000);
    report(
      cluster,
      peer,
      Array.from({ length: 7_000 }, (_, at) => `name/a${at}`),
      NO_EPOCH,
    );
    return cluster;
  }

  function restartWithLossKnownTo(peer: NodeId): StorageCluster {
    const cluster = withLongMemoryAt(peer);
    report(cluster, peer, ['name/z']);
    cluster.restart(A);
    return cluster;
  }

  it('is awaited for as long as its pages arrive', () => {
    const cluster = restartWithLossKnownTo(F);
    let wasSuspectWhenSettled: boolean | null = null;
    let calls = 0;
    intercept(cluster, A, (event, step) => {
      const effects = step(event);
      const core = cluster.core(A)!;
      if (core.whyUnverified(null) === null) wasSuspectWhenSettled ??= core.isSuspect;
      else if (event.kind === 'request' && 'nodeId' in event.request.body && event.request.body.nodeId === F)
        calls += 1;
      return effects;
    });
    intercept(cluster, F, (event, step) => {
      const effects = step(event);
      if (
        event.kind !== 'request' ||
        event.request.method !== 'exchangeMemory' ||
        !event.request.body.asks?.after
      )
        return effects;
      cluster.nowMs += 1_500;
      return [...effects, ...step({ kind: 'tick' })];
    });
    cluster.pump();
    expect(wasSuspectWhenSettled).toBe(true);
    expect(calls, 'the peer sends nothing else meanwhile').toBe(0);
  });

  it('is awaited only once from a spare, which is asked again while a peer is down', () => {
    const cluster = withLongMemoryAt(F);
    cluster.crash(E);
    cluster.restart(A);
    let responses = 0;
    intercept(cluster, A, (event, step) => {
      const isReply = event.kind === 'peer-reply' && event.reply.method === 'exchangeMemory';
      const body = (isReply && event.reply.body) || (event.kind === 'request' && event.request.body);
      const recalls = body && 'recalls' in body ? body.recalls : null;
      if (recalls?.done && recalls.after !== '') responses += Number(Reflect.set(recalls, 'isPartial', true));
      return step(event);
    });
    cluster.advance(5_000);
    expect(responses).toBeGreaterThan(1);
    expect(cluster.core(A)!.whyUnverified(null)).toBeNull();
  });

  it('does not count as a response if a pack is unreadable', () => {
    const cluster = restartWithLossKnownTo(F);
    intercept(cluster, A, (event, step) => {
      if (event.kind === 'peer-reply' && event.reply.method === 'exchangeMemory')
        event.reply.body.recalls?.packed?.at(-1)?.fill(0);
      return step(event);
    });
    cluster.pump();
    expect(cluster.core(A)!.whyUnverified(null)).not.toBeNull();
  });
});

describe('a repair of registers', () => {
  const KEYS = [
    'level',
    ...Array.from(
      { length: 300 },
      (_, at) => `${['name', 'volume', 'manifest', 'retention'][at % 4]}/${'-9Z_z'[at % 5]}${at}`,
    ),
  ];
  const VALUE = new Uint8Array(10_000);

  /** A's journal is damaged and empty, and only three peers are up. B has one further promise. */
  function damaged(): StorageCluster {
    const state = encodeAcceptor({
      promised: ballot(3),
      acceptedBallot: ballot(2),
      acceptedVersion: 1,
      value: VALUE,
    });
    const hardState = new Map(KEYS.map((key) => [HARD_STATE.registerPrefix + key, state]));
    hardState.set(HARD_STATE.clusterId, Buffer.from(TEST_CLUSTER));
    const disk = TestDisk.of([], { hardState, entries: [], damaged: false, findings: [] });
    const cluster = new StorageCluster({ disks: new Map([B, C, D].map((node) => [node, disk])) });
    cluster.advance(500);
    cluster.ask(B, 'registerPrepare', { clusterId: TEST_CLUSTER, key: 'name/promised', ballot: ballot(8) });
    cluster.restart(A, { loseDurableEntries: 1 });
    cluster.pump();
    for (const node of [E, F]) cluster.crash(node);
    return cluster;
  }

  function expectRepaired(cluster: StorageCluster): void {
    for (const key of KEYS) {
      const { promisedBallot, acceptedBallot, acceptedValue } = peek(cluster, key)!;
      expect([promisedBallot, acceptedBallot, acceptedValue.length]).toEqual([
        ballot(3),
        ballot(2),
        VALUE.length,
      ]);
    }
    expect(peek(cluster, 'name/promised')?.promisedBallot).toEqual(ballot(8));
  }

  function failEvery(cluster: StorageCluster, nth: number, method: string): void {
    let count = 0;
    intercept(cluster, A, (event, step) => {
      const fails = event.kind === 'peer-reply' && event.reply.method === method && ++count % nth === 0;
      return step(fails ? { kind: 'peer-failed', token: event.token, message: 'lost' } : event);
    });
  }

  it('copies pages, and goes on after each failed call', () => {
    const cluster = damaged();
    failEvery(cluster, 4, 'registerList');
    cluster.advance(500);
    expect(peek(cluster, 'level')?.refusal?.code).toBe('QUARANTINED');
    cluster.advance(5_000);
    expect(cluster.callCounts.get('registerPrepare')! + cluster.callCounts.get('registerList')!).toBeLessThan(
      80,
    );
    cluster.restart(A);
    cluster.advance(2_500);
    expectRepaired(cluster);
  });

  it('starts from nothing when the node becomes suspect again', () => {
    const cluster = damaged();
    cluster.advance(1_500);
    cluster.ask(B, 'registerPrepare', { clusterId: TEST_CLUSTER, key: 'level', ballot: ballot(7) });
    report(cluster, C, ['name/lost']);
    cluster.ask(A, 'registerPrepare', { clusterId: TEST_CLUSTER, key: 'name/lost', ballot: ballot(1) });
    cluster.advance(2_000);
    expect(peek(cluster, 'level')?.promisedBallot).toEqual(ballot(7));
  });
});

/**
 * Tests when a segment reports that it no longer needs a closed run's log, and what happens to a segment that
 * missed the sealing.
 */
import { describe, expect, test } from 'vitest';
import { withOldRunsSealed } from '../../../../../compute-node/log/take-over/seal.ts';
import { type Lsn, NO_LSN, type NodeId, type PgIndex } from '../../../../../src/log/lsn.ts';
import { isSealed } from '../../../../../src/log/run.ts';
import { StorageCluster } from '../../../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../../../support/storage/storage-volume.ts';

const PG = 0 as PgIndex;

/** Sets up one closed run of ten records, in page form on every node. */
function closed(flushAfterRuns: number) {
  const cluster = new StorageCluster({ limits: { roundAgeMs: 50, flushAfterRuns } });
  const volume = new TestVolume();
  const install = (nodes = cluster.nodeIds) => {
    for (const node of nodes) expect(cluster.ask(node, 'install', volume.install()).installed).toBe(true);
  };
  const write = (nodes = cluster.nodeIds) => {
    const append = volume.append(volume.writeMany(10, 4), { vdl: volume.lastLsn });
    for (const node of nodes) cluster.ask(node, 'append', append);
    cluster.advance(300);
  };
  install();
  write();
  volume.takeOver('w2');
  install();
  const sealable = () =>
    cluster.nodeIds.map((node) => cluster.ask(node, 'fence', volume.fence()).sealableLsn);
  const segment = (node: NodeId) => cluster.core(node)?.segments.get(volume.volume, PG);
  return { cluster, volume, install, write, sealable, segment };
}

const seal = (volume: TestVolume, sealableLsn: (node: NodeId) => Lsn) =>
  volume.relist((manifest) =>
    withOldRunsSealed(manifest, {
      retention: volume.retention(0),
      keptRuns: 0,
      sealableLsn: (_, node) => sealableLsn(node),
    }),
  );

describe('the log of a closed run', () => {
  test('is needed until the store was flushed: a power cut of all nodes may lose what rounds wrote', () => {
    const { cluster, sealable, segment } = closed(2);
    cluster.advance(12_000);
    for (const node of cluster.nodeIds) expect(segment(node)?.coalesced).toBe(10);
    expect(sealable()).toEqual(cluster.nodeIds.map(() => NO_LSN));
  });

  test('is no longer needed once every peer has flushed it', () => {
    const { cluster, sealable } = closed(1);
    cluster.advance(12_000);
    expect(sealable()).toEqual(cluster.nodeIds.map(() => 10));
  });

  test('waits for a peer that is down', () => {
    const { cluster, sealable, segment } = closed(1);
    const [away, ...others] = cluster.nodeIds as [NodeId, ...NodeId[]];
    cluster.crash(away);
    cluster.advance(12_000);
    for (const node of others) expect(segment(node)?.flushedLsn).toBe(10);
    cluster.restart(away);
    expect(sealable().slice(1)).toEqual(others.map(() => NO_LSN));
    cluster.advance(12_000);
    expect(sealable()).toEqual(cluster.nodeIds.map(() => 10));
  });
});

describe('a run', () => {
  test('is sealed on the reports of four of six segments, not three', () => {
    const { cluster, volume } = closed(1);
    const saidBy = (count: number) => (node: NodeId) =>
      (cluster.nodeIds.indexOf(node) < count ? 10 : NO_LSN) as Lsn;
    seal(volume, saidBy(3));
    expect(volume.manifest().runs.filter(isSealed)).toEqual([]);
    seal(volume, saidBy(4));
    expect(volume.manifest().runs.map(isSealed)).toEqual([true, false]);
  });

  test('that was sealed is copied by a segment that lacks part of it, and accepts no more records', () => {
    const { cluster, volume, install, write, segment } = closed(1);
    const [away, ...others] = cluster.nodeIds as [NodeId, ...NodeId[]];
    cluster.crash(away);
    write(others);
    const ghost = volume.append([volume.write(1, 5)], { recovery: true });
    volume.takeOver('w3', (volume.lastLsn - 1) as Lsn);
    install(others);
    write(others);
    volume.takeOver('w4');
    seal(volume, () => volume.lastLsn);
    // The ghost lies in the middle of what is now one run.
    expect(volume.manifest().runs.map(isSealed)).toEqual([true, false]);
    install(others);
    cluster.restart(away);
    cluster.advance(20_000);
    expect(segment(away)).toMatchObject({ quarantine: null, scl: volume.tail(PG, volume.lastLsn) });
    const requested = { ...ghost, epoch: volume.epoch };
    expect(cluster.ask(away, 'append', requested).refusal?.code).toBe('CUT');
    const reply = cluster.ask(away, 'readPages', volume.readPages([1, 2, 3, 4], { lsn: volume.lastLsn }));
    const point = { volume: volume.volume, run: volume.headRun, lsn: volume.lastLsn };
    for (const { page, data } of reply.pages) expect(data).toEqual(volume.replay(point, page));
    expect(reply.pages).toHaveLength(4);
  });
});

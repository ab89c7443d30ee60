/**
 * When disk space is low, a node pulls no records from peers and copies no pages. With even less, it runs no
 * rounds. Everything resumes when space is free again.
 */
import { expect, test } from 'vitest';
import type { Lsn, NodeId, PageNumber } from '../../../../src/log/lsn.ts';
import { StorageCluster } from '../../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../../support/storage/storage-volume.ts';

const NODE = 'az1-a' as NodeId;

function opened() {
  const cluster = new StorageCluster({ limits: { roundRecords: 8, roundAgeMs: 100 } });
  const volume = new TestVolume('vol00000', { pgPages: 64 });
  for (const node of cluster.nodeIds) cluster.ask(node, 'install', volume.install());
  const append = (nodes = cluster.nodeIds) => {
    const records = volume.writeMany(10, 8);
    for (const node of nodes) cluster.ask(node, 'append', volume.append(records, { vdl: volume.lastLsn }));
    cluster.advance(500);
  };
  const segment = () => cluster.core(NODE)?.segments.get(volume.volume, 0 as never) ?? null;
  return { cluster, volume, append, segment };
}

test('with low space, records are not pulled and pages not copied, but reads are served', () => {
  const { cluster, volume, append, segment } = opened();
  append();
  cluster.inject(NODE, { kind: 'disk', freeSpace: 'short' });
  append(cluster.nodeIds.filter((node) => node !== NODE));
  cluster.advance(3_000);
  expect(segment()?.scl).toBe(10);
  cluster.core(NODE)?.markPagesSuspect(segment() as never, 2 as PageNumber, 2 as PageNumber, 'test');
  cluster.advance(2_000);
  expect(segment()?.suspectPages.isEmpty).toBe(false);
  const read = cluster.ask(NODE, 'readPages', volume.readPages([1], { lsn: 10 as Lsn }));
  expect(read.refusal).toBeNull();

  cluster.inject(NODE, { kind: 'disk', freeSpace: 'enough' });
  cluster.advance(3_000);
  expect(segment()?.scl).toBe(20);
  expect(segment()?.suspectPages.isEmpty).toBe(true);
});

test('with no space, nothing is coalesced', () => {
  const { cluster, append, segment } = opened();
  append();
  const { coalesced } = segment() ?? {};
  cluster.inject(NODE, { kind: 'disk', freeSpace: 'gone' });
  append();
  append();
  expect(segment()?.coalesced).toBe(coalesced);
  cluster.inject(NODE, { kind: 'disk', freeSpace: 'short' });
  cluster.advance(500);
  expect(segment()?.coalesced).toBeGreaterThan(coalesced ?? 0);
});

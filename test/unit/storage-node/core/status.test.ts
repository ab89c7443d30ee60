import { expect, it } from 'vitest';
import { addUp } from '../../../../src/messages/segment-totals.ts';
import type { StatusRequest } from '../../../../src/messages/status.ts';
import { StorageCluster, TEST_CLUSTER } from '../../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../../support/storage/storage-volume.ts';

function writtenCluster() {
  const cluster = new StorageCluster();
  const first = cluster.nodeIds[0]!;
  const add = (name: string) => {
    const volume = new TestVolume(name);
    const records = volume.writeMany(2, 4);
    for (const node of cluster.nodeIds) {
      cluster.ask(node, 'install', volume.install());
      cluster.ask(node, 'append', volume.append(records));
      cluster.ask(node, 'append', volume.append([], { vdl: volume.lastLsn }));
    }
  };
  for (const name of ['vol00003', 'vol00001', 'vol00002']) add(name);
  const status = (request: Partial<StatusRequest> = {}) =>
    cluster.ask(first, 'status', { clusterId: TEST_CLUSTER, ...request });
  return { cluster, first, add, status };
}

it('lists each segment once in pages, while others are added', () => {
  const { add, status } = writtenCluster();
  const { segments, nextSegment = 0 } = status({ maxSegments: 2 });
  add('vol00000');
  const last = status({ maxSegments: 2, fromSegment: nextSegment });
  expect([segments.length, last.nextSegment]).toEqual([2, undefined]);
  expect([...segments, ...last.segments]).toEqual(status().segments);
});

it('reports the totals of its list while segments are coalesced, quarantined and repaired', () => {
  const { cluster, first, status } = writtenCluster();
  const totals = () => {
    const reply = status({ onlyTotals: true });
    expect(reply).toMatchObject({ segments: [], totals: addUp(status().segments) });
    return reply.totals!;
  };
  expect(totals().uncoalescedRecords).toBeGreaterThan(0);
  cluster.advance(30_000);
  expect(totals()).toMatchObject({ segments: 3, uncoalescedRecords: 0, notVoting: 0 });
  for (const segment of cluster.core(first)!.segments.all()) segment.markSuspect();
  expect(totals().notVoting).toBe(3);
  cluster.advance(30_000);
  expect(totals().notVoting).toBe(0);
});

it('counts a segment as behind until its peers have sent what it missed', () => {
  const { cluster, first, status } = writtenCluster();
  const volume = new TestVolume('vol00004');
  const records = volume.writeMany(2, 4);
  for (const node of cluster.nodeIds) {
    cluster.ask(node, 'install', volume.install());
    if (node === first) continue;
    cluster.ask(node, 'append', volume.append(records));
    cluster.ask(node, 'append', volume.append([], { vdl: volume.lastLsn }));
  }
  const behind = () => status({ onlyTotals: true }).segmentsBehind;
  const peers = cluster.nodeIds.slice(1);
  for (const node of peers) cluster.crash(node);
  cluster.ask(first, 'append', volume.append([], { vdl: volume.lastLsn }));
  // The records may still be on their way.
  expect(behind()).toBeUndefined();
  cluster.advance(1_000);
  expect(behind()).toBe(1);
  // No writer reports this volume's lag.
  expect(status({ onlyTotals: true }).missedRecords).toBe(records.length);
  for (const node of peers) cluster.restart(node);
  cluster.advance(30_000);
  expect(behind()).toBeUndefined();
  expect(status({ onlyTotals: true }).missedRecords).toBeUndefined();
});

it('lists the segments of chosen volumes in pages, and the unhealthy ones with the totals', () => {
  const { cluster, first, status } = writtenCluster();
  const request = { onlyVolumes: ['vol00002', 'absent', 'vol00003'], maxSegments: 1 };
  const { segments, nextSegment = 0 } = status(request);
  const last = status({ ...request, fromSegment: nextSegment });
  expect([...segments, ...last.segments].map(({ volume }) => volume)).toEqual(['vol00003', 'vol00002']);
  expect(last.nextSegment).toBeUndefined();
  expect(status({ onlyTotals: true, maxSegments: 2 }).segments).toEqual([]);
  for (const segment of cluster.core(first)!.segments.all()) segment.markSuspect();
  expect(status({ onlyTotals: true, maxSegments: 2 }).segments).toHaveLength(2);
});

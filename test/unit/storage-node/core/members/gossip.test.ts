/** Tests how often segments gossip. A node may have thousands of idle segments. */
import { expect, test } from 'vitest';
import type { NodeId } from '../../../../../src/log/lsn.ts';
import { StorageCluster, TEST_CLUSTER } from '../../../../support/storage-cluster.ts';
import { TestVolume } from '../../../../support/storage-volume.ts';

const QUIET_MS = 100;

test('a segment polls its peers less and less often while idle, and soon again after activity', () => {
  const cluster = new StorageCluster({ limits: { gossipQuietIntervalMs: QUIET_MS, gossipIntervalMs: 50 } });
  const volume = new TestVolume();
  const write = (nodes = cluster.nodeIds) => {
    const records = volume.writeMany(2, 4);
    for (const node of nodes) cluster.ask(node, 'append', volume.append(records));
    for (const node of nodes) cluster.ask(node, 'append', volume.append([], { vdl: volume.lastLsn }));
  };
  const pulls = (): number => cluster.callCounts.get('pullRecords') ?? 0;
  const exchangesIn = (ms: number): number => {
    const before = pulls();
    cluster.advance(ms);
    return pulls() - before;
  };
  for (const node of cluster.nodeIds) cluster.ask(node, 'install', volume.install());
  write();
  const atFirst = exchangesIn(1_000);
  cluster.advance(10_000);
  const later = exchangesIn(1_000);
  expect(atFirst).toBeGreaterThanOrEqual(30);
  expect(later).toBeLessThanOrEqual(12);
  // One node learns of the write only from its peers.
  const [missed, ...others] = cluster.nodeIds;
  write(others);
  expect(exchangesIn(1_000)).toBeGreaterThanOrEqual(30);
  cluster.advance(2_000);
  const { segments } = cluster.ask(missed as NodeId, 'status', { clusterId: TEST_CLUSTER });
  expect(segments).toMatchObject([{ scl: volume.lastLsn, vdl: volume.lastLsn }]);
});

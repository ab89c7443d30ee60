/** The bounds in docs/reference/budgets.md must fit into a storage node's memory together. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { GIB, MIB } from '../../../src/base/limits.ts';
import type { NodeId, RunId } from '../../../src/log/lsn.ts';
import { DEFAULT_EXTENT_LIMITS } from '../../../storage-node/adapters/extents/parts.ts';
import { LEVEL_DEFAULTS } from '../../../storage-node/adapters/level-store.ts';
import { HELD_OVERDRAFT, ITEM_BYTES } from '../../../storage-node/core/api/limits.ts';
import { minStorageMemoryBytes, planStorageMemory, watchBuffers } from '../../../storage-node/memory.ts';
import { LOG_STORE } from '../../../storage-node/store-files.ts';
import { StorageCluster } from '../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../support/storage/storage-volume.ts';

const NODE = 'az1-a' as NodeId;
const sizes = [1, 6].flatMap((nodes) =>
  [0, 100 * MIB, 192 * MIB * nodes, GIB, 64 * GIB].map(
    (more) => [minStorageMemoryBytes(nodes) + more, nodes] as const,
  ),
);

it.each(sizes)('fits all bounds into %i bytes for %i nodes', (memoryBytes, nodes) => {
  const {
    coreLimits: limits,
    hasLargeBuffers,
    blockCacheBytes,
  } = planStorageMemory(memoryBytes, nodes, 64 * GIB);
  const bounds = {
    recordsAndItems: limits.sharedBytes,
    pageCache: 1.25 * limits.pageCacheBytes,
    pageHeads: 150 * limits.nodePageHeads,
    pageMaps: DEFAULT_EXTENT_LIMITS.cachedMapBytes,
    blockCaches: 2 * blockCacheBytes,
    pageBuffers: 2 * LEVEL_DEFAULTS.writeBufferBytes,
    logBuffers: 2 * (hasLargeBuffers ? LOG_STORE : LEVEL_DEFAULTS).writeBufferBytes,
    queues: limits.queuedBytes + limits.delayedBytes,
  };
  const nodeBytes = Object.values(bounds).reduce((sum, bytes) => sum + bytes);
  expect(minStorageMemoryBytes(0) + nodes * nodeBytes).toBeLessThanOrEqual(memoryBytes);
  // A node with all the volumes that it may have still has room for records.
  expect(limits.sharedBytes - limits.maxItems * ITEM_BYTES).toBeGreaterThan(2 * MIB);
});

it('counts a long list of pins as items, which take memory from records', () => {
  const cluster = new StorageCluster({ limits: { nodeHeldBytes: 10 * MIB, sharedBytes: MIB } });
  const volume = new TestVolume();
  const usageWith = (count: number) => {
    const point = { volume: volume.volume, run: 0 as RunId, lsn: volume.lastLsn };
    const pins = Array.from({ length: count }, (_, i) => ({ name: `p${i}`, point }));
    cluster.ask(NODE, 'install', volume.install(0, volume.retention(0, pins)));
    cluster.advance(200);
    const { items = 0, budgets } = cluster.ask(NODE, 'status', { clusterId: '' });
    return { items, limitBytes: budgets?.find(({ name }) => name === 'records')?.limitBytes ?? 0 };
  };
  const [few, many] = [usageWith(10), usageWith(2_500)];
  expect(many.items - few.items).toBeGreaterThan(200);
  expect(2 * HELD_OVERDRAFT * many.limitBytes + many.items * ITEM_BYTES).toBeLessThanOrEqual(MIB);
});

it('bounds the records of many segments that each have a small backlog', () => {
  const cluster = new StorageCluster({ limits: { nodeHeldBytes: 100_000, roundAgeMs: 60_000 } });
  const volumes = Array.from({ length: 8 }, (_, i) => new TestVolume(`vol0000${i}`));
  for (const volume of volumes) cluster.ask(NODE, 'install', volume.install());
  for (let fill = 0; fill < 12; fill += 1) {
    for (const volume of volumes) {
      const records = [volume.write(1, fill, { image: true })];
      cluster.ask(NODE, 'append', volume.append(records, { vdl: volume.lastLsn }));
    }
  }
  expect(cluster.core(NODE)?.segments.heldBytes.total).toBeLessThan(100_000 * HELD_OVERDRAFT + 5_000);
});

it.each([
  [300, 1],
  [100, 0],
])(
  'with %i of 320 MiB resident, collects %i times for new buffers, although they stay',
  (residentMib, times) => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    const rss = vi.spyOn(process.memoryUsage, 'rss').mockReturnValue(residentMib * MIB);
    onTestFinished(() => {
      rss.mockRestore();
      vi.useRealTimers();
    });
    const collect = vi.fn(async () => {});
    watchBuffers(320 * MIB, collect);
    vi.advanceTimersByTime(2_000);
    expect(collect).not.toHaveBeenCalled();
    const buffer = new ArrayBuffer(GIB);
    vi.advanceTimersByTime(5_000);
    expect(collect).toHaveBeenCalledTimes(times);
    expect(buffer.byteLength).toBe(GIB);
  },
);

import { expect, it } from 'vitest';
import { shareMemory } from '../../../client/local-cluster/memory-shares.ts';
import { MIN_COMPUTE_MEMORY_BYTES, memoryWarning, planMemory } from '../../../compute-node/memory-plan.ts';
import { hranaLimits, sessionLimits } from '../../../compute-node/server/node-limits.ts';
import { DEFAULT_HRANA_LIMITS } from '../../../compute-node/server/transport/limits.ts';
import { DEFAULT_SESSION_LIMITS } from '../../../compute-node/session/limits.ts';
import { GIB, KIB, MIB } from '../../../src/base/limits.ts';

const SIZES = Array.from({ length: 600 }, (_, i) => Math.floor(MIN_COMPUTE_MEMORY_BYTES * 1.01 ** i));

it('fits all budgets into the memory, and lets the largest request and result pass alone', () => {
  for (const memoryBytes of SIZES) {
    const plan = planMemory(memoryBytes);
    const limits = hranaLimits(plan);
    expect(memoryWarning(plan)).toBeNull();
    expect(plan.cacheMemoryBytes).toBeGreaterThanOrEqual(16 * MIB);
    expect(limits.maxBufferedResponseBytes).toBeGreaterThan(limits.maxResponseBytes);
    expect(limits.maxBufferedRequestBytes).toBeGreaterThan(
      limits.maxOutstandingRequestBytes + limits.maxRequestBytes,
    );
  }
});

it.each([8, 24, 512])('gives a machine of %i GiB the full defaults', (gib) => {
  const plan = planMemory(gib * GIB);
  expect(plan).toMatchObject({
    cacheMemoryBytes: (gib * GIB) / 4,
    sqlMemoryBytes: GIB,
    transactionMemoryBytes: 32 * MIB,
    maxOpenVolumes: 16_384,
    maxSqlThreads: 64,
    maxAwakeVolumes: 2_048,
  });
  expect(hranaLimits(plan)).toEqual({ ...DEFAULT_HRANA_LIMITS, maxBufferedRequestBytes: plan.requestsBytes });
  expect(sessionLimits(plan)).toEqual(DEFAULT_SESSION_LIMITS);
});

it('lets open volumes borrow only from budgets that check the free memory', () => {
  expect([512, 2_048].map((mib) => planMemory(mib * MIB).maxOpenVolumes)).toEqual([1_024, 11_152]);
  for (const memoryBytes of SIZES) {
    const { maxOpenVolumes, plannedBytes, ...plan } = planMemory(memoryBytes);
    const countedBytes = plannedBytes - planMemory(memoryBytes, { ...plan, maxOpenVolumes: 0 }).plannedBytes;
    const checkedBytes = plan.sqlMemoryBytes + 2 * plan.requestsBytes + plan.resultsBytes;
    expect(maxOpenVolumes * 64 * KIB - countedBytes).toBeLessThan(checkedBytes);
  }
});

it('obeys settings, takes their memory from the page caches, and warns if they do not fit', () => {
  const usual = planMemory(2 * GIB);
  const raised = planMemory(2 * GIB, { sqlMemoryBytes: usual.sqlMemoryBytes + 100 * MIB });
  expect([raised.cacheMemoryBytes, memoryWarning(raised)]).toEqual([
    usual.cacheMemoryBytes - 100 * MIB,
    null,
  ]);
  const settings = {
    sqlMemoryBytes: GIB,
    cacheMemoryBytes: GIB,
    transactionMemoryBytes: 64 * MIB,
    maxOpenVolumes: 99,
    maxSqlThreads: 70,
    threadPerVolume: true,
  };
  const plan = planMemory(512 * MIB, settings);
  expect(plan).toMatchObject(settings);
  expect(plan.allowance.ceilingBytes).toBeGreaterThan(2 * GIB);
  expect(memoryWarning(plan)).toMatch(/has 512 MiB of memory, but its settings let it use \d+ MiB/);
  expect(memoryWarning(planMemory(200 * MIB))).toMatch(/give it at least 384 MiB/);
});

it.each([1, 3])(
  'divides a small container among the processes of a cluster with %i compute nodes',
  (count) => {
    for (const memoryBytes of SIZES.filter((bytes) => bytes < count * 8 * GIB)) {
      const { storageNodeBytes, computeNodeBytes } = shareMemory(memoryBytes, 6, count);
      expect(6 * storageNodeBytes + count * computeNodeBytes).toBeLessThan(memoryBytes);
    }
  },
);

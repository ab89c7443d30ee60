import { expect, it, vi } from 'vitest';
import { MIB } from '../../../../src/base/limits.ts';
import type { Timers } from '../../../../src/env/env.ts';
import type { Collector } from '../../../../storage-node/adapters/value-files/collector.ts';
import { FileCollection } from '../../../../storage-node/driver/file-collection.ts';

function rig() {
  const calls: string[] = [];
  const stores = ['pages', 'log'].map((name) => ({
    noteSpareBytes: vi.fn(),
    collector: {
      deleteDead: async () => void calls.push(`delete ${name}`),
      rewrite: async () => void calls.push(`rewrite ${name}`),
    } as unknown as Collector,
  }));
  const disk = { path: '', freeBytes: 900 * MIB, totalBytes: 1_000 * MIB, neededBytes: 384 * MIB };
  const driver = { isIdle: false, restMs: vi.fn(() => 0) };
  const [every, after] = [vi.fn(), vi.fn((_: number, run: () => void) => run())];
  const timers = { every, after } as unknown as Timers;
  const readSpace = vi.fn(async () => ({ ...disk, freeBytes: 120 * MIB }));
  const collection = new FileCollection({
    stores,
    gauges: { disk },
    readSpace,
    driver,
    timers,
    onError: vi.fn(),
  });
  const tick = () => every.mock.calls[0]![1]();
  return { collection, stores, calls, disk, driver, after, tick, readSpace };
}

it('deletes the dead files of both stores before it rewrites any, and runs one pass at a time', async () => {
  const { calls, tick } = rig();
  tick();
  tick();
  await expect.poll(() => calls).toEqual(['delete pages', 'delete log', 'rewrite pages', 'rewrite log']);
});

it("deletes one store's dead files while the other one's are being rewritten", async () => {
  const { calls, stores, tick } = rig();
  stores[0]!.collector.rewrite = () => new Promise(() => calls.push('rewrite pages'));
  tick();
  await expect.poll(() => calls).toContain('rewrite pages');
  tick();
  await expect.poll(() => calls).toEqual(['delete pages', 'delete log', 'rewrite pages', 'delete log']);
});

it('is as idle as the node, and short of space regardless of that', () => {
  const { collection, stores, disk, driver, tick } = rig();
  expect(collection.load()).toBe('busy');
  driver.isIdle = true;
  expect(collection.load()).toBe('idle');
  disk.freeBytes = 20 * MIB;
  expect(collection.load()).toBe('short');
  tick();
  for (const { noteSpareBytes } of stores) expect(noteSpareBytes).toHaveBeenLastCalledWith(MIB / 2);
});

it('offers a rewrite all the space that is free right now, less a reserve', async () => {
  const { collection, readSpace } = rig();
  expect(await collection.spareBytes()).toBe(104 * MIB);
  readSpace.mockRejectedValue(new Error('EIO'));
  expect(await collection.spareBytes()).toBe(884 * MIB);
});

it('rests between two steps for as long as the driver says', async () => {
  const { collection, driver, after } = rig();
  await collection.pause();
  driver.restMs.mockReturnValue(30);
  await collection.pause();
  expect(after.mock.calls.map(([ms]) => ms)).toEqual([30]);
});

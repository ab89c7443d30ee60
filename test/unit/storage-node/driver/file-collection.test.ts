import { expect, it, vi } from 'vitest';
import { MIB } from '../../../../src/base/limits.ts';
import type { Timers } from '../../../../src/env/env.ts';
import type { Collector } from '../../../../storage-node/adapters/value-files/collector.ts';
import { FileCollection } from '../../../../storage-node/driver/file-collection.ts';

function rig() {
  const calls: string[] = [];
  const stores = ['pages', 'log'].map((name) => ({
    writtenBytes: 0,
    noteSpareBytes: vi.fn(),
    collector: {
      deleteDead: async () => void calls.push(`delete ${name}`),
      rewrite: async () => void calls.push(`rewrite ${name}`),
    } as unknown as Collector,
  }));
  const disk = { path: '', freeBytes: 900 * MIB, totalBytes: 1_000 * MIB, neededBytes: 384 * MIB };
  const restMs = vi.fn(() => 0);
  const [every, after] = [vi.fn(), vi.fn((_: number, run: () => void) => run())];
  const timers = { every, after } as unknown as Timers;
  const collection = new FileCollection({ stores, gauges: { disk }, restMs, timers, onError: vi.fn() });
  const tick = () => every.mock.calls[0]![1]();
  return { collection, stores, calls, disk, restMs, after, tick };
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

it('is idle after a quiet interval, busy as soon as writes begin, and short of space regardless of both', () => {
  const { collection, stores, disk, tick } = rig();
  const loads = [collection.load()];
  for (const step of [
    tick,
    () => (stores[1]!.writtenBytes += MIB),
    tick,
    tick,
    () => (disk.freeBytes = 20 * MIB),
  ]) {
    step();
    loads.push(collection.load());
  }
  expect(loads).toEqual(['busy', 'idle', 'busy', 'busy', 'idle', 'short']);
  tick();
  for (const { noteSpareBytes } of stores) expect(noteSpareBytes).toHaveBeenLastCalledWith(MIB / 2);
});

it('rests between two steps for as long as the driver says', async () => {
  const { collection, restMs, after } = rig();
  await collection.pause();
  restMs.mockReturnValue(30);
  await collection.pause();
  expect(after.mock.calls.map(([ms]) => ms)).toEqual([30]);
});

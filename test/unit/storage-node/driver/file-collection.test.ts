import { expect, it, vi } from 'vitest';
import { MIB } from '../../../../src/base/limits.ts';
import type { Timers } from '../../../../src/env/env.ts';
import type { Collector } from '../../../../storage-node/adapters/value-files/collector.ts';
import { FileCollection } from '../../../../storage-node/driver/file-collection.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

function rig() {
  const calls: string[] = [];
  const stores = ['pages', 'log'].map((name) => ({
    activity: { operations: 0, writtenBytes: 0 },
    noteSpareBytes: vi.fn(),
    collector: {
      deleteDead: async () => void calls.push(`delete ${name}`),
      rewrite: async () => void calls.push(`rewrite ${name}`),
    } as unknown as Collector,
  }));
  const disk = { path: '', freeBytes: 900 * MIB, totalBytes: 1_000 * MIB, neededBytes: 384 * MIB };
  const clock = new ManualClock();
  const [every, after] = [vi.fn(), vi.fn((_: number, run: () => void) => run())];
  const timers = { every, after } as unknown as Timers;
  const collection = new FileCollection({ stores, gauges: { disk }, clock, timers, onError: vi.fn() });
  const tick = () => every.mock.calls[0]![1]();
  return { collection, stores, calls, activity: stores[1]!.activity, disk, clock, after, tick };
}

it('deletes the dead files of both stores before it rewrites any, and runs one pass at a time', async () => {
  const { calls, tick } = rig();
  tick();
  tick();
  await expect.poll(() => calls).toEqual(['delete pages', 'delete log', 'rewrite pages', 'rewrite log']);
});

it('is idle after a quiet interval, busy as soon as writes begin, and short of space regardless of both', () => {
  const { collection, stores, activity, disk, tick } = rig();
  const loads = [collection.load()];
  for (const step of [
    tick,
    () => (activity.writtenBytes += MIB),
    tick,
    tick,
    () => (disk.freeBytes = 20 * MIB),
  ]) {
    step();
    loads.push(collection.load());
  }
  expect(loads).toEqual(['busy', 'idle', 'busy', 'busy', 'idle', 'short']);
  tick();
  for (const { noteSpareBytes } of stores) expect(noteSpareBytes).toHaveBeenLastCalledWith(4 * MIB);
});

it('rests three times as long as it works while the store is in use, unless space is short', async () => {
  const { collection, activity, disk, clock, after } = rig();
  const step = async (operations: number) => {
    after.mockClear();
    clock.advance(10);
    activity.operations += operations;
    await collection.pause();
    return after.mock.calls[0]?.[0] ?? 0;
  };
  expect([await step(0), await step(1)]).toEqual([0, 30]);
  expect(await step(1), 'the rest of a pause that has begun').toBe(20);
  clock.advance(20);
  disk.freeBytes = MIB;
  expect(await step(1)).toBe(0);
});

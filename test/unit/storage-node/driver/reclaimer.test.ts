import { describe, expect, it } from 'vitest';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { Reclaimer } from '../../../../storage-node/driver/reclaimer.ts';
import { StoreWriter } from '../../../../storage-node/driver/store-writer.ts';
import { MemoryKv } from '../../../support/storage/memory-kv.ts';

const range = (first: number) => ({ gte: Uint8Array.of(first), lt: Uint8Array.of(first + 1) });
const alone = () => 'none' as const;
const put = { type: 'put', key: Uint8Array.of(1), value: Uint8Array.of(1) } as const;

function opened() {
  const store = new MemoryKv();
  const writer = new StoreWriter(store, nodeTimers, (error) => {
    throw error;
  });
  const ends: (() => void)[] = [];
  const reclaimed: number[] = [];
  const now = { monotonicMs: 0, wallMicros: 0 };
  const reclaimer = new Reclaimer(
    ({ gte }) => {
      reclaimed.push(gte[0]!);
      return new Promise((resolve) => ends.push(resolve));
    },
    writer,
    { now: () => now, uptimeMs: () => now.monotonicMs },
  );
  return { store, writer, reclaimer, reclaimed, ends, now };
}

describe('space is reclaimed', () => {
  it.each([
    ['none', 1_000],
    ['some', 12_000],
  ] as const)('range by range, and with rivals (%s) after a rest', async (rivals, resumedMs) => {
    const { reclaimer, reclaimed, ends, now } = opened();
    reclaimer.add([range(1), range(2)]);
    const first = reclaimer.onIdleTick(() => rivals);
    void reclaimer.onIdleTick(() => rivals);
    expect(reclaimed).toEqual([1]);
    now.monotonicMs = 1_000;
    ends[0]!();
    await first;
    for (; reclaimed.length === 1; now.monotonicMs += 100)
      await Promise.race([reclaimer.onIdleTick(() => rivals), null]);
    expect(now.monotonicMs - 100).toBe(resumedMs);
  });

  it('while writes wait, and reads do not', async () => {
    const { store, writer, reclaimer, ends } = opened();
    reclaimer.add([range(1)]);
    const running = reclaimer.onIdleTick(alone);
    let isRead = false;
    writer.whenWritten(() => {
      isRead = true;
    });
    expect(isRead).toBe(true);
    const written = new Promise<void>((resolve) => writer.put([put], resolve));
    await new Promise((resolve) => setTimeout(resolve, 30));
    expect(await store.get(put.key)).toBeUndefined();
    ends[0]!();
    await running;
    await written;
    expect(await store.get(put.key)).toEqual(put.value);
  });

  it('only when no write to the store is in flight, and later otherwise', async () => {
    const { writer, reclaimer, reclaimed } = opened();
    reclaimer.add([range(1)]);
    const written = new Promise<void>((resolve) => writer.put([put], resolve));
    await reclaimer.onIdleTick(alone);
    expect(reclaimed).toEqual([]);
    await written;
    void reclaimer.onIdleTick(alone);
    expect(reclaimed).toEqual([1]);
  });
});

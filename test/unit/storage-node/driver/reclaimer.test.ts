import { describe, expect, it } from 'vitest';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { MIB } from '../../../../src/base/limits.ts';
import { Reclaimer } from '../../../../storage-node/driver/reclaimer.ts';
import { StoreWriter } from '../../../../storage-node/driver/store-writer.ts';
import { MemoryKv } from '../../../support/memory-kv.ts';

const range = (first: number) => ({ gte: Uint8Array.of(first), lt: Uint8Array.of(first + 1) });
const put = { type: 'put', key: Uint8Array.of(1), value: Uint8Array.of(1) } as const;

function opened() {
  const store = new MemoryKv();
  const writer = new StoreWriter(store, nodeTimers, (error) => {
    throw error;
  });
  const ends: (() => void)[] = [];
  const reclaimed: number[] = [];
  const reclaimer = new Reclaimer(({ gte }) => {
    reclaimed.push(gte[0]!);
    return new Promise((resolve) => ends.push(resolve));
  }, writer);
  return { store, writer, reclaimer, reclaimed, ends };
}

describe('space is reclaimed', () => {
  it('after a short idle period, range by range', async () => {
    const { reclaimer, reclaimed, ends } = opened();
    reclaimer.add([range(1), range(2)]);
    reclaimer.noteWritten(1 * MIB);
    void reclaimer.onTick(2_000);
    void reclaimer.onTick(3_000);
    expect(reclaimed).toEqual([]);
    const first = reclaimer.onTick(4_000);
    void reclaimer.onTick(4_050);
    expect(reclaimed).toEqual([1]);
    ends[0]!();
    await first;
    reclaimer.noteWritten(1 * MIB);
    void reclaimer.onTick(4_100);
    expect(reclaimed).toEqual([1]);
    void reclaimer.onTick(6_000);
    void reclaimer.onTick(8_000);
    expect(reclaimed).toEqual([1, 2]);
  });

  it('while writes wait, and reads do not', async () => {
    const { store, writer, reclaimer, ends } = opened();
    reclaimer.add([range(1)]);
    const running = reclaimer.onTick(2_000);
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
    await reclaimer.onTick(2_000);
    expect(reclaimed).toEqual([]);
    await written;
    void reclaimer.onTick(2_050);
    expect(reclaimed).toEqual([1]);
  });
});

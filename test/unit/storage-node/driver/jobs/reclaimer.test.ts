import { describe, expect, it, vi } from 'vitest';
import { addReclaimer } from '../../../../../storage-node/driver/jobs/reclaimer.ts';
import { StoreWriter } from '../../../../../storage-node/driver/store-writer.ts';
import { manualJobs } from '../../../../support/storage/manual-jobs.ts';
import { MemoryKv } from '../../../../support/storage/memory-kv.ts';

const range = (first: number) => ({ gte: Uint8Array.of(first), lt: Uint8Array.of(first + 1) });
const put = { type: 'put', key: Uint8Array.of(1), value: Uint8Array.of(1) } as const;

async function opened() {
  const store = new MemoryKv();
  const writer = new StoreWriter(store, (error) => {
    throw error;
  });
  const ends: (() => void)[] = [];
  const reclaimed: number[] = [];
  const { jobs, node, now, start, pass } = manualJobs();
  const add = addReclaimer(
    jobs,
    ({ gte }) => {
      reclaimed.push(gte[0]!);
      return new Promise((resolve) => ends.push(resolve));
    },
    writer,
  );
  await start();
  return { store, writer, jobs, node, add, reclaimed, ends, now, pass };
}

describe('space is reclaimed', () => {
  it.each([
    ['none', 1_000],
    ['some', 12_000],
  ] as const)('range by range, and with rivals (%s) after a rest', async (rivals, resumedMs) => {
    const { jobs, add, reclaimed, ends, now, pass } = await opened();
    vi.spyOn(jobs, 'rivals').mockReturnValue(rivals);
    add([range(1), range(2)]);
    await pass(0);
    await pass(1_000);
    expect(reclaimed).toEqual([1]);
    ends[0]!();
    await pass(0);
    for (await pass(0); reclaimed.length === 1;) await pass(100);
    expect(now.monotonicMs).toBe(resumedMs);
  });

  it('while writes wait, and reads do not', async () => {
    const { store, writer, add, ends, pass } = await opened();
    add([range(1)]);
    await pass(100);
    let isRead = false;
    writer.whenWritten(() => {
      isRead = true;
    });
    expect(isRead).toBe(true);
    const written = new Promise<void>((resolve) => writer.put([put], resolve));
    await new Promise((resolve) => setTimeout(resolve, 30));
    expect(await store.get(put.key)).toBeUndefined();
    ends[0]!();
    await written;
    expect(await store.get(put.key)).toEqual(put.value);
  });

  it('only when no write to the store is in flight, and later otherwise', async () => {
    const { writer, add, reclaimed, pass } = await opened();
    add([range(1)]);
    const written = new Promise<void>((resolve) => writer.put([put], resolve));
    await pass(100);
    expect(reclaimed).toEqual([]);
    await written;
    await pass(100);
    expect(reclaimed).toEqual([1]);
  });

  it('only while the node is idle', async () => {
    const { node, add, reclaimed, pass } = await opened();
    node.isIdle = false;
    add([range(1)]);
    await pass(100);
    expect(reclaimed).toEqual([]);
  });
});

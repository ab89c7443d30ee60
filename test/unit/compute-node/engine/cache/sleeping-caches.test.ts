/** What a page cache keeps through a sleep, and what passes from one volume to another. */
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { processCacheBudget } from '../../../../../compute-node/engine/cache/cache-budget.ts';
import { EngineCache } from '../../../../../compute-node/engine/cache/engine-cache.ts';
import { SMALL_PAGES } from '../../../../../compute-node/engine/cache/small-memory.ts';
import type { CacheUpdate } from '../../../../../compute-node/engine/cache/volume-cache.ts';
import { ScratchSpace } from '../../../../../compute-node/engine/scratch/scratch-space.ts';
import { EVERY_RUN, SharedState } from '../../../../../compute-node/engine/shared-state.ts';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { openCacheView } from '../../../../../compute-node/engine/worker/thread/cache-view.ts';
import { PageCache } from '../../../../../compute-node/engine/worker/vfs/page-cache.ts';
import { TempFiles } from '../../../../../compute-node/engine/worker/vfs/temp-files.ts';
import { KIB, MIB, PAGE_SIZE_BYTES } from '../../../../../src/base/limits.ts';
import { toPageNumber } from '../../../../../src/log/lsn.ts';
import { testLimits } from '../../../../support/engine/core-harness.ts';
import { MemoryVolume } from '../../../../support/engine/memory-volume.ts';

/** Only the last byte tells pages apart. */
const pageOf = (mark: number) => new Uint8Array(PAGE_SIZE_BYTES).fill(0xaa).fill(mark, -1);
const isBlank = (bytes: Uint8Array) => bytes.every((byte) => byte === 0);

beforeEach(() => processCacheBudget.setLimit(64 * MIB));

/** Returns an awake volume whose cache has its pages, from page 1 on. */
async function volumeWith(...marks: number[]) {
  const volume = new MemoryVolume();
  const write = (page: number, mark: number) =>
    volume.submit({ changes: [{ page: toPageNumber(page), kind: 'image', body: pageOf(mark) }] }).cpl;
  const cache = new EngineCache({ volume, limitBytes: 64 * MIB, newFile: undefined, busyMs: () => 0 });
  onTestFinished(() => cache.close(false, Promise.resolve()));
  for (const [i, mark] of marks.entries()) write(i + 1, mark);
  await cache.open();
  for (const [i, mark] of marks.entries())
    cache.current!.pages.putFetched(i + 1, i + 1, volume.vdl, null, pageOf(mark), 'now');
  const cached = (at: number = volume.vdl) =>
    marks.map((_, i) => {
      const into = new Uint8Array(PAGE_SIZE_BYTES);
      return cache.current!.pages.read(i + 1, at, into) === 'data' ? into.at(-1) : null;
    });
  const wake = async () => {
    volume.readRequests.length = 0;
    await cache.open();
    return { marks: cached(), requests: volume.readRequests.map(({ pages }) => pages) };
  };
  return { cache, write, cached, wake };
}

describe('parked pages', () => {
  it('are shared only where they are equal, and outlast the wake of another user', async () => {
    const [a, b, c] = [await volumeWith(1, 2), await volumeWith(1, 3), await volumeWith(8, 9)];
    a.cache.sleep();
    const twoPagesBytes = processCacheBudget.parked.bytes;
    b.cache.sleep();
    expect(processCacheBudget.parked.bytes).toBe(1.5 * twoPagesBytes);
    expect(await a.wake()).toEqual({ marks: [1, 2], requests: [] });
    c.cache.sleep();
    expect(await b.wake()).toEqual({ marks: [1, 3], requests: [] });
    c.cache.close(false, Promise.resolve());
    expect(processCacheBudget.parked.bytes).toBe(0);
  });

  it('are not used after another node has written', async () => {
    const { cache, write, wake } = await volumeWith(1, 2);
    cache.sleep();
    write(2, 5);
    expect(await wake()).toEqual({ marks: [1, 5], requests: [[1, 2]] });
  });

  it('include no version that a commit has replaced', async () => {
    const { cache, write, wake } = await volumeWith(1, 2);
    cache.current!.pages.supersede(2, write(2, 5));
    cache.sleep();
    expect(await wake()).toEqual({ marks: [1, 5], requests: [[2]] });
  });

  it('stay within their limit, at the cost of one request', async () => {
    const [a, b] = [await volumeWith(1, 2), await volumeWith(3, 4)];
    processCacheBudget.parked.limitBytes = 3 * PAGE_SIZE_BYTES;
    a.cache.sleep();
    b.cache.sleep();
    expect(await a.wake()).toEqual({ marks: [1, 2], requests: [[1, 2]] });
    expect(await b.wake()).toEqual({ marks: [3, 4], requests: [] });
  });
});

describe('a small cache that is enlarged behind the back of a thread', () => {
  async function enlarged() {
    const volume = await volumeWith(1, 2, 3);
    const posted: CacheUpdate[] = [];
    const view = openCacheView(
      volume.cache.current!.attach((update) => posted.push(update)),
      () => posted.splice(0).map(view.apply),
    );
    view.pages.supersede(3, 7);
    view.pages.supersede(4, 8);
    view.pages.locks.lock(0);
    volume.cache.topUp(SMALL_PAGES);
    expect(volume.cache.current!.isSmall).toBe(true);
    view.pages.locks.unlock(0);
    volume.cache.topUp(SMALL_PAGES);
    expect(volume.cache.current!.isSmall).toBe(false);
    return { ...volume, pages: view.pages };
  }

  it("keeps its versions' ranges, and learns of the thread's next commit", async () => {
    const { pages, cached } = await enlarged();
    pages.supersede(2, 9);
    expect([cached(6), cached(9)].flat()).toEqual([1, 2, 3, 1, null, null]);
  });

  it('does not take a late response for the newest version', async () => {
    const { pages } = await enlarged();
    pages.putFetched(4, 4, 6, null, pageOf(4), 'now');
    expect([pages.has(4, 6), pages.has(4, 8)]).toEqual([true, false]);
  });

  it('is cleared as a whole', async () => {
    const { pages, cached } = await enlarged();
    pages.clear(9);
    expect(cached()).toEqual([null, null, null]);
  });
});

describe('the next volume finds nothing in', () => {
  it.each([false, true])("a small cache's memory (cleared before: %s)", async (isCleared) => {
    const { cache } = await volumeWith(1, 2, 3);
    const { chunks } = cache.current!.pages.buffers;
    if (isCleared) cache.current!.pages.clear(3);
    cache.sleep();
    const { pages } = (await volumeWith()).cache.current!;
    expect(pages.buffers.chunks === chunks).toBe(true);
    expect([pages.has(2, 3), isBlank(new Uint8Array(chunks[0]!, 0, 64 * KIB))]).toEqual([false, true]);
  });

  it('the cache of an ended volume, to which a thread may still write', async () => {
    const { cache } = await volumeWith(1);
    const { pages } = cache.current!;
    cache.close(false, Promise.resolve());
    const next = await volumeWith();
    pages.putFetched(2, 2, 2, null, pageOf(2), 'now');
    expect(next.cache.current!.pages.has(2, 2)).toBe(false);
  });

  it('the interrupt cells', () => {
    const [first, next] = [SharedState.create(4), SharedState.create(4)];
    const { interrupts } = first.buffers;
    first.interrupt(3, EVERY_RUN);
    first.shrink();
    expect(next.buffers.interrupts).toBe(interrupts);
    first.interrupt(2, EVERY_RUN);
    expect([next.isInterrupted(2, 1), next.isInterrupted(3, 1)]).toEqual([false, false]);
  });

  it("a thread's frames", () => {
    const [first, frame] = [new PageCache(MIB), pageOf(1)];
    first.giveFrame(frame);
    first.trimFrames();
    expect(new PageCache(MIB).takeFrame()).toBe(frame);
    expect([isBlank(frame), first.takeFrame() === frame]).toEqual([true, false]);
  });

  it("a thread's spare journal", async () => {
    const lib = await SqliteLibrary.load();
    const open = () => new TempFiles(lib, new ScratchSpace(testLimits, undefined), MIB).open();
    const first = open();
    first.write(pageOf(1), 0);
    first.close();
    const [next, gap] = [open(), pageOf(2)];
    next.write(pageOf(3), PAGE_SIZE_BYTES);
    next.read(gap, 0);
    expect([isBlank(gap), open().sizeBytes]).toEqual([true, 0]);
  });
});

it('gives a SQLite connection no memory for pages that it has not read', async () => {
  const lib = await SqliteLibrary.load();
  lib.withString('file:/pages?vfs=memdb', (name) => lib.c.sqlite3_open_v2(name, lib.out, 0x46, 0));
  const [database, openBytes] = [lib.pointer(lib.out), lib.usedBytes];
  expect(lib.withString('CREATE TABLE t (v)', (sql) => lib.c.sqlite3_exec(database, sql, 0, 0, 0))).toBe(0);
  expect(lib.usedBytes - openBytes).toBeLessThan(20 * PAGE_SIZE_BYTES);
});

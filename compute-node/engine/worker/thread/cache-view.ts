/** Connects a SQL thread to a volume's page cache, whose memory grows and shrinks (cache/volume-cache.ts). */
import { discard } from '../../../../src/adapters/garbage.ts';
import { expectGarbage } from '../../../../src/adapters/process-memory.ts';
import { CHUNK_BYTES, PageFrames } from '../../cache/page-frames.ts';
import { SharedPages } from '../../cache/shared-pages.ts';
import type { CacheAccess, CacheUpdate } from '../../cache/volume-cache.ts';

/** The memory of a closed small cache is usually reused. It is garbage once this many more have closed than opened. */
const MAX_CLOSED_SMALL_CACHES = 64;
const USUAL_SMALL_BYTES = CHUNK_BYTES / 32;

let closedSmallCaches = 0;

export interface CacheView {
  readonly pages: SharedPages;
  apply(update: CacheUpdate): void;
  close(): void;
}

/** `catchUp` must pass all updates that have been posted to `apply`. Only `pages` touches the shared memory. */
export function openCacheView({ buffers, chunks }: CacheAccess, catchUp: () => void): CacheView {
  const frames = new PageFrames(buffers.chunks, {
    catchUp,
    onDropped: (dropped) =>
      discard(dropped, pages.buffers.isSmall === true ? USUAL_SMALL_BYTES : dropped.length * CHUNK_BYTES),
  });
  if (chunks === null) closedSmallCaches = Math.max(0, closedSmallCaches - 1);
  else frames.apply(chunks);
  const pages: SharedPages = new SharedPages(buffers, frames);
  return {
    pages,
    apply: (update) => {
      frames.apply(update);
      if (update.table !== undefined) pages.useTable(update.table);
    },
    close: () => {
      if (pages.buffers.isSmall === true && closedSmallCaches < MAX_CLOSED_SMALL_CACHES) {
        closedSmallCaches += 1;
        return;
      }
      pages.close();
      frames.dropFrom(0);
      expectGarbage();
    },
  };
}

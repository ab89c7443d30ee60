/** Connects a SQL thread to a volume's page cache, whose memory grows and shrinks (cache/volume-cache.ts). */
import { discard } from '../../../../src/adapters/garbage.ts';
import { expectGarbage } from '../../../../src/adapters/process-memory.ts';
import { CHUNK_BYTES, type ChunkUpdate, PageFrames } from '../../cache/page-frames.ts';
import { SharedPages } from '../../cache/shared-pages.ts';
import type { CacheAccess } from '../../cache/volume-cache.ts';

export interface CacheView {
  readonly pages: SharedPages;
  apply(update: ChunkUpdate): void;
  close(): void;
}

/** `catchUp` must pass all updates that have been posted to `apply`. Only `pages` touches the shared memory. */
export function openCacheView({ buffers, chunks }: CacheAccess, catchUp: () => void): CacheView {
  const frames = new PageFrames([], {
    catchUp,
    onDropped: (dropped) => discard(dropped, dropped.length * CHUNK_BYTES),
  });
  frames.apply(chunks);
  const pages = new SharedPages(buffers, frames);
  return {
    pages,
    apply: (update) => frames.apply(update),
    close: () => {
      pages.close();
      frames.dropFrom(0);
      expectGarbage();
    },
  };
}

/** Connects a SQL thread to its volume's page cache, whose memory grows and shrinks (cache/volume-cache.ts). */
import { receiveMessageOnPort } from 'node:worker_threads';
import { discard } from '../../../src/adapters/garbage.ts';
import { CHUNK_BYTES, type ChunkUpdate, PageFrames } from '../cache/page-frames.ts';
import { SharedPages } from '../cache/shared-pages.ts';
import type { CacheAccess } from '../cache/volume-cache.ts';

export interface CacheView {
  readonly pages: SharedPages;
  /** Releases the memory. SQLite's callbacks would otherwise keep it while the thread serves other volumes. */
  close(): void;
}

export function openCacheView({ buffers, port }: CacheAccess): CacheView {
  const frames = new PageFrames([], {
    receive: () => receiveMessageOnPort(port)?.message as ChunkUpdate | undefined,
    onDropped: (chunks) => discard(chunks, chunks.length * CHUNK_BYTES),
  });
  // An idle thread must release the chunks that were taken away too.
  port.on('message', (update: ChunkUpdate) => frames.apply(update));
  port.unref();
  const pages = new SharedPages(buffers, frames);
  return {
    pages,
    close: () => {
      pages.close();
      port.close();
      frames.dropFrom(0);
    },
  };
}

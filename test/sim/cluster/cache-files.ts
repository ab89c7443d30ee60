/** Gives the model engine's smallest page caches a cache file, which is so small that storage still serves many pages. */
import { SharedPages } from '../../../compute-node/engine/cache/shared-pages.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { tempCacheFile } from '../../support/engine/temp-cache-file.ts';

const MAX_CACHE_PAGES = 8;
const FILE_PAGES = 12;

/** What the current run has opened. A killed process cannot close its own files, so the next run does. */
let opened: { readonly world: unknown; readonly closers: (() => void)[] } = { world: null, closers: [] };

function closeAll(): void {
  for (const close of opened.closers.splice(0)) close();
}
process.once('exit', closeAll);

export function simPagesOf(cachePages: number, world: unknown): SharedPages {
  if (opened.world !== world) {
    closeAll();
    opened = { world, closers: [] };
  }
  const file = cachePages <= MAX_CACHE_PAGES ? tempCacheFile({ diskSlots: FILE_PAGES }) : null;
  const pages = SharedPages.create(cachePages * PAGE_SIZE_BYTES, file?.index.buffers);
  opened.closers.push(() => {
    pages.close();
    file?.remove();
  });
  return pages;
}

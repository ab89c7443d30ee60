/** Scrubs the raw indexes of a clone's scratch copy in place (scrub-indexes.ts), in a thread of its own. */
import { closing } from '../../../src/base/cleanup.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { SqlFailure } from '../../engine/api.ts';
import { cannotScrub } from './scrub-indexes.ts';
import type { MemoryShare } from '../../engine/wasm/memory-budget.ts';
import type { MaskResult, ScrubSetup } from './messages.ts';
import { NewFile } from '../import/new-file.ts';
import { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import { VFS_NAME } from '../../engine/worker/vfs/vfs.ts';
import { rawIndexesIn, scrub } from './derived-data.ts';
import { SETTINGS, withOwnSqlite } from './mask-database.ts';

export function scrubDatabase(setup: ScrubSetup, share: MemoryShare | null = null): Promise<MaskResult> {
  const { original } = setup;
  return withOwnSqlite(setup, share, (lib, vfs) => {
    using file = closing(new NewFile(original.path, original.key, original.sizeBytes));
    vfs.expectPlain(file);
    using db = closing(PlainDatabase.open(lib, 'original', VFS_NAME));
    try {
      // A failure discards the file, so it needs no journal.
      db.functions.retrying(() => db.execute(`${SETTINGS}; PRAGMA journal_mode=OFF`));
      for (const index of rawIndexesIn(db)) scrub(db, index);
    } catch (error) {
      if (!(error instanceof SqlFailure)) throw error;
      if (error.error.code === 'SQLITE_NOMEM') throw lib.outOfMemory();
      throw vfs.plainFailure ?? cannotScrub(error);
    }
    return { kind: 'masked', pages: file.sizeBytes / PAGE_SIZE_BYTES, warnings: [] };
  });
}

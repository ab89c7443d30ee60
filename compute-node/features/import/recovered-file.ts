/**
 * Recovers a database file as SQLite would when opening it: applies the commits in its write-ahead log, and
 * rolls back an interrupted transaction from its journal. The changes stay in memory; no file is written.
 */
import { readFileSync, statSync } from 'node:fs';
import type { ScratchKey } from '../../../src/adapters/encryption/scratch-file.ts';
import { closing } from '../../../src/base/cleanup.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { MIB } from '../../../src/base/limits.ts';
import { MemoryFile } from '../../engine/worker/vfs/memory-file.ts';
import { PatchedFile } from './patched-file.ts';
import { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import type { SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import type { PlainFile } from '../../engine/worker/vfs/plain-file.ts';
import { type SidecarFiles, type Vfs, VFS_NAME } from '../../engine/worker/vfs/vfs.ts';

/** The size limit for a journal or write-ahead log, which is read into memory. */
const MAX_COMPANION_BYTES = 512 * MIB;

/** Opens and recovers a file, which the caller must close. Throws SqlFailure if SQLite cannot read it. */
export function openRecovered(
  lib: SqliteLibrary,
  vfs: Vfs,
  path: string,
  scratch: ScratchKey | null = null,
): PatchedFile {
  const file = new PatchedFile(path, scratch);
  try {
    vfs.expectPlain(file, companionsOf(path));
    using db = closing(PlainDatabase.open(lib, 'settled', VFS_NAME));
    // writable_schema tolerates an unreadable schema, and an exclusive lock makes shared memory
    // unnecessary.
    db.execute('PRAGMA writable_schema=ON; PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=DELETE');
    return file;
  } catch (error) {
    file.close();
    throw error;
  }
}

function companionsOf(path: string): SidecarFiles {
  return { journal: companion(`${path}-journal`), wal: companion(`${path}-wal`) };
}

function companion(path: string): PlainFile | null {
  const sizeBytes = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  if (sizeBytes === 0) return null;
  if (sizeBytes <= MAX_COMPANION_BYTES) return new MemoryFile(new Uint8Array(readFileSync(path)));
  throw new TidemarkError(
    'TOO_LARGE',
    `${path} is ${Math.ceil(sizeBytes / MIB)} MiB; at most ${MAX_COMPANION_BYTES / MIB} MiB can be imported with the database`,
    {
      nextStep: `Close the programs that use it, and run: sqlite3 '${path.replace(/-\w+$/, '')}' 'PRAGMA wal_checkpoint(TRUNCATE)'`,
    },
  );
}

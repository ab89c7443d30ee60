/** Chooses the version of SQLite that checks a file. An imported database gets its stamp. */
import { closing } from '../../../src/base/cleanup.ts';
import { SqlFailure } from '../../engine/api.ts';
import { HEADER_BYTES, u32 } from '../../engine/database-file/sqlite-header.ts';
import { LAST_WRITER_AT, type SqliteVersion, stampOf } from '../../engine/database-file/sqlite-stamp.ts';
import { hasBuild, NEWEST_SQLITE, PREVIOUS_SQLITE } from '../../engine/wasm/sqlite-builds.ts';
import { computedTables } from '../../engine/worker/stamps/computed-parts.ts';
import { ParsedSchema } from '../../engine/worker/stamps/schema-structs.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import type { SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import type { PlainFile } from '../../engine/worker/vfs/plain-file.ts';
import type { CheckSetup } from './messages.ts';
import { PatchedFile } from './patched-file.ts';

/** A restore returns the state as it was, so the SQLite that has computed it must check it. */
export function firstSqliteFor(setup: CheckSetup): SqliteVersion {
  if (setup.isThorough !== true && setup.isRestore !== true) return setup.sqlite ?? NEWEST_SQLITE;
  using file = closing(new PatchedFile(setup.filePath, setup.scratch));
  return sqliteOfState(file);
}

/** Returns the version in a volume's stamp, or else the newest. */
export function sqliteOfState(file: PlainFile): SqliteVersion {
  const stamp = stampOf(headerOf(file));
  return hasBuild(stamp) ? stamp : NEWEST_SQLITE;
}

/**
 * Returns true if an older SQLite has written the file, and `lib` would read other values from its rows. The previous
 * build must then check it, and the volume's conversion stores those values.
 */
export function needsPreviousSqlite(lib: SqliteLibrary, db: PlainDatabase, file: PlainFile): boolean {
  const header = headerOf(file);
  if (lib.version === PREVIOUS_SQLITE || u32(header, LAST_WRITER_AT) >= lib.version) return false;
  try {
    db.functions.retrying(() => db.query('SELECT count(*) FROM sqlite_schema'));
  } catch (error) {
    // The check reports what is wrong with the schema.
    if (error instanceof SqlFailure) return false;
    throw error;
  }
  const tables = computedTables(lib, new ParsedSchema(lib, db.pointer), PREVIOUS_SQLITE);
  return tables.some(({ defaults }) => defaults.length > 0);
}

function headerOf(file: PlainFile): Uint8Array {
  const header = new Uint8Array(HEADER_BYTES);
  file.read(header, 0);
  return header;
}

/**
 * The stamp says which SQLite has computed a database's stored values, such as the keys of an index on an expression.
 * It lies in reserved bytes of the header, so every copy of a state has it (docs/internals/data-format.md).
 */
import { databasePages, putU32, u32 } from './sqlite-header.ts';

/** A version as SQLITE_VERSION_NUMBER has it, such as 3055000 for 3.55.0. */
export type SqliteVersion = number;

/** Releases up to 0.10.0 ran this version, and left the stamp at zero. It is still stored as zero. */
export const UNSTAMPED_SQLITE: SqliteVersion = 3_054_001;
const STAMP_AT = 84;
/** SQLite notes its own version here with every commit. */
export const LAST_WRITER_AT = 96;

/** Identifies a schema whose stored values another SQLite has computed. */
export interface ForeignSchema {
  readonly cookie: number;
  readonly stamp: SqliteVersion;
}

export function stampOf(header: Uint8Array): SqliteVersion {
  // Release 0.10.0 keeps the stamp of an imported file, although it computes the values itself.
  if (u32(header, LAST_WRITER_AT) === UNSTAMPED_SQLITE) return UNSTAMPED_SQLITE;
  return u32(header, STAMP_AT) || UNSTAMPED_SQLITE;
}

export function putStamp(header: Uint8Array, version: SqliteVersion): void {
  putU32(header, STAMP_AT, version === UNSTAMPED_SQLITE ? 0 : version);
  if (u32(header, LAST_WRITER_AT) === UNSTAMPED_SQLITE) putU32(header, LAST_WRITER_AT, version);
}

/** Returns true if the state is not empty, and another SQLite than `running` has computed its values. */
export function isForeign(header: Uint8Array, running: SqliteVersion): boolean {
  return databasePages(header) > 0 && stampOf(header) !== running;
}

export function versionText(version: SqliteVersion): string {
  return [Math.floor(version / 1e6), Math.floor(version / 1e3) % 1e3, version % 1e3].join('.');
}

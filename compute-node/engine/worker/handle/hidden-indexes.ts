/** In a clone, only Tidemark's own SQL may read a raw index (sql/raw-indexes.ts), which has parts of its source's deleted rows. */
import { INSTEAD_OF_RAW_INDEX, whyHidden } from '../../sql/raw-indexes.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';
import type { Authorizer } from './authorizer.ts';
import { type ColumnRead, rawReadOf } from '../sqlite/raw-index-reads.ts';
import type { FailureReasons } from './failure-reasons.ts';
import type { HandleUser } from './handle-types.ts';

interface ReadingHandle {
  readonly library: SqliteLibrary;
  readonly database: Pointer;
  readonly user: HandleUser | null;
}

/** Returns true if the authorizer must deny the read, whose reason is then recorded. */
export function refusesRead(
  handle: ReadingHandle,
  authorizer: Authorizer,
  reasons: FailureReasons,
  read: ColumnRead,
): boolean {
  const lib = handle.library;
  const raw = authorizer.isVacuuming ? null : rawReadOf(lib, handle.database, read);
  if (raw === null) return false;
  if (raw === 'direct' && handle.user?.options.hasOnlyOwnSql === true) {
    // A client could otherwise take the statement from this handle's cache.
    authorizer.leavesTrace = true;
    return false;
  }
  reasons.denial = { reason: whyHidden(lib.string(read.table) ?? ''), nextStep: INSTEAD_OF_RAW_INDEX };
  return true;
}

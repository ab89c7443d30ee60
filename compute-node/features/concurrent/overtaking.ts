/**
 * A replay keeps the rowids and times of the first run. A transaction is overtaken if another one has
 * committed a higher rowid or a later time since. In a serial run its own values would be the highest, so it
 * may commit only if the order makes no difference to it:
 *
 * 1. It scans no table that holds one of its kept values, nor sqlite_sequence. A scan could take another
 *    transaction's row for the newest, or miss it among the earlier ones.
 * 2. It makes the same changes as on its snapshot. Otherwise a row that looks older would build on a newer one,
 *    or an older value would overwrite a newer one.
 */
import { isRepeatableError, type Rerun } from '../../engine/worker/replay/transcript.ts';
import { asSqlFailure } from '../../engine/worker/sqlite/sql-errors.ts';
import type { SqlHandle } from '../../engine/worker/handle/sql-handle.ts';
import type { RowChanges } from '../../engine/worker-messages.ts';
import type { TableScans } from './table-scans.ts';
import { shadowTest, VIRTUAL_TABLES } from '../../engine/sql/virtual-table-definition.ts';

export function hasOvertakenRowid({ recorded, changes, isBelowNewest }: Rerun): boolean {
  const table = recorded.reservation?.plan.key.table ?? '';
  return isBelowNewest && (changes.get(table)?.inserted.length ?? 0) > 0;
}

/**
 * Returns the tables that the transaction must not scan, or null if it is not overtaken. `latestTimeMs` is the
 * latest time that another transaction may have committed.
 */
export function overtakenTables(reruns: readonly Rerun[], latestTimeMs: number): Set<string> | null {
  let tables: Set<string> | null = null;
  for (const rerun of reruns) {
    const hasOldTime = (rerun.recorded.inputs.timeMs ?? latestTimeMs) < latestTimeMs;
    const hasOldRowid = hasOvertakenRowid(rerun);
    if (hasOldTime || hasOldRowid) tables ??= new Set();
    if (hasOldRowid) tables?.add('sqlite_sequence');
    // Any later row may hold a copy of the value.
    for (const [table, { inserted }] of rerun.changes)
      if (hasOldTime || inserted.length > 0) tables?.add(table);
  }
  return tables;
}

/** Checks both rules for a transaction whose replay has just ended on `handle`. */
export function isOrderIrrelevant(
  scans: TableScans,
  handle: SqlHandle,
  reruns: readonly Rerun[],
  tables: ReadonlySet<string>,
): boolean {
  return (
    holds(() =>
      reruns.every(
        ({ recorded }) => !scans.of(handle, recorded.request.sql, false).some((table) => tables.has(table)),
      ),
    ) && hasSameChanges(handle, reruns)
  );
}

/** Returns true if the replay that has just ended on `handle` has made the changes of the run before it. */
export function hasSameChanges(handle: SqlHandle, reruns: readonly Rerun[]): boolean {
  return holds(() =>
    reruns.every(({ recorded, changes }) => isSameChanges(handle, recorded.changes, changes)),
  );
}

function holds(check: () => boolean): boolean {
  try {
    return check();
  } catch (thrown) {
    // A user's table with the name of a PRAGMA function breaks the queries.
    if (isRepeatableError(asSqlFailure(thrown).error)) return false;
    throw thrown;
  }
}

/** Returns true if two runs of a statement made the same changes, apart from the rowids of new rows. */
function isSameChanges(handle: SqlHandle, first: RowChanges, second: RowChanges): boolean {
  const differing = [...new Set([...first.keys(), ...second.keys()])].filter((table) => {
    const [a, b] = [first.get(table), second.get(table)];
    if (a === undefined || b === undefined) return true;
    if (a.modified !== b.modified || a.inserted.length !== b.inserted.length) return true;
    return a.inserted.some(
      (checksum, i) => checksum !== b.inserted[i] && !isChosenBySqlite(handle, table, i),
    );
  });
  if (differing.length === 0) return true;
  // The layout of a virtual table's storage depends on the order of commits, but its content does not.
  const isShadow = shadowTest(handle.queryRows(VIRTUAL_TABLES));
  return differing.every((table) => isShadow(table));
}

/** Returns true for the alias of the rowid, and for a generated column. */
function isChosenBySqlite(handle: SqlHandle, table: string, column: number): boolean {
  const sql = `SELECT 1 FROM pragma_table_xinfo(?1) WHERE cid = ?2 AND (hidden > 0 OR
    pk > 0 AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk'))`;
  return handle.queryCached(sql, [table, BigInt(column)]) !== null;
}

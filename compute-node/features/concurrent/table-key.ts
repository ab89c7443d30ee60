/** Reads from the schema how a table's rowid is named and assigned, and whether rowids can be reserved. */
import { foldName, isInternalName, isSameName } from '../../engine/sql/names.ts';
import { type RowStatement, rowStatementOf } from '../../engine/sql/row-statements.ts';
import { textsOf } from '../../engine/sql/syntax.ts';
import { definitionOf } from '../../engine/sql/table-definition.ts';
import { columnsOfNew, triggerOf } from '../../engine/sql/trigger-definition.ts';
import type { SqlHandle } from '../../engine/worker/handle/sql-handle.ts';

const ROWID_NAMES = ['rowid', '_rowid_', 'oid'];

export interface TableKey {
  /** The table's name as it was declared. */
  readonly table: string;
  /** A column name that refers to the rowid. */
  readonly name: string;
  /** All names that refer to the rowid, in lower case. */
  readonly names: readonly string[];
  /** The columns that an INSERT without a column list supplies. */
  readonly columns: readonly string[];
  readonly isAutoincrement: boolean;
}

/**
 * Returns null for views, virtual tables and WITHOUT ROWID tables, and if a trigger could take a rowid of the
 * table in the middle of an INSERT, or could tell a reserved rowid from a generated one.
 */
export function readTableKey(handle: SqlHandle, name: string): TableKey | null {
  const [[table, sql] = []] = handle.queryRows(
    "SELECT name, sql FROM main.sqlite_schema WHERE type = 'table' AND rootpage > 0 AND name = ? COLLATE NOCASE",
    [name],
  );
  if (typeof table !== 'string' || isInternalName(table)) return null;
  // For the name of a table, this PRAGMA lists the key of a WITHOUT ROWID table and nothing otherwise.
  if (handle.queryNumber("SELECT count(*) FROM pragma_index_info(?, 'main')", [table]) > 0) return null;

  const columns = handle
    .queryRows("SELECT name, pk, hidden FROM pragma_table_xinfo(?, 'main') ORDER BY cid", [table])
    .map(([column, pk, hidden]) => ({ name: String(column), isKey: pk !== 0n, isGenerated: hidden !== 0n }));
  // A primary key is an alias of the rowid exactly if it has no index of its own.
  const hasKeyIndex =
    handle.queryNumber("SELECT count(*) FROM pragma_index_list(?, 'main') WHERE origin = 'pk'", [table]) > 0;
  const aliases = hasKeyIndex ? [] : columns.filter(({ isKey }) => isKey).map((column) => column.name);
  const unshadowed = ROWID_NAMES.filter((rowid) =>
    columns.every((column) => foldName(column.name) !== rowid),
  );
  const [keyName] = [...aliases, ...unshadowed];
  if (keyName === undefined) return null;

  const key: TableKey = {
    table,
    name: keyName,
    names: [...aliases.map(foldName), ...unshadowed],
    columns: columns.filter(({ isGenerated }) => !isGenerated).map((column) => column.name),
    isAutoincrement: definitionOf(String(sql)).isAutoincrement,
  };
  const generated = columns.filter(({ isGenerated }) => isGenerated).map((column) => foldName(column.name));
  const isVisible = isReadBeforeInsert(handle, table, [...key.names, ...generated]);
  return isVisible || canTriggerTakeRowid(handle, key) ? null : key;
}

/** Returns true if a BEFORE INSERT trigger reads one of `columns` from NEW, where a generated rowid is -1. */
function isReadBeforeInsert(handle: SqlHandle, table: string, columns: readonly string[]): boolean {
  const triggers = handle.queryRows(
    "SELECT sql FROM main.sqlite_schema WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE",
    [table],
  );
  return triggers.some(([sql]) => {
    const trigger = triggerOf(String(sql));
    if (trigger.event !== 'INSERT' || trigger.timing === 'AFTER') return false;
    return columnsOfNew(trigger).some((name) => columns.includes(name));
  });
}

/** Follows the table's triggers, and those of the tables that they name. */
function canTriggerTakeRowid(handle: SqlHandle, key: TableKey): boolean {
  const triggers = handle.queryRows("SELECT tbl_name, sql FROM main.sqlite_schema WHERE type = 'trigger'");
  const reached = new Set([foldName(key.table)]);
  for (const table of reached) {
    for (const [owner, sql] of triggers) {
      if (foldName(String(owner)) !== table) continue;
      const writes = triggerOf(String(sql)).statements.flatMap(({ tokens }) => rowStatementOf(tokens) ?? []);
      if (writes.some((write) => canTakeRowid(write, key))) return true;
      for (const name of textsOf(String(sql))) reached.add(foldName(name));
    }
  }
  return false;
}

function canTakeRowid({ verb, table, assignments }: RowStatement, key: TableKey): boolean {
  if (!isSameName(table, key.table)) return false;
  return verb === 'INSERT' || assignments.some(({ column }) => key.names.includes(foldName(column)));
}

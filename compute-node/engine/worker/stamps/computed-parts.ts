/**
 * Finds what another version of SQLite may have computed differently in a database. It decides from the definitions
 * alone, and knows no list of differences.
 */
import type { SqliteVersion } from '../../database-file/sqlite-stamp.ts';
import { foldName } from '../../sql/names.ts';
import { asDefault } from '../../sql/table-definition.ts';
import { addedColumnValue } from './added-columns.ts';
import { hasBuild } from '../../wasm/sqlite-builds.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';
import type { ParsedColumn, ParsedIndex, ParsedSchema, ParsedTable } from './schema-structs.ts';

/** Tidemark computes the keys of a vector index itself, from a column. */
const OWN_KEY_FUNCTION = 'libsql_vector_idx';

/** A column that older rows may lack, and which the two versions then read differently. */
export interface ChangedDefault {
  readonly column: string;
  readonly at: Pointer;
  /** What the stamped version reads, as a constant expression. */
  readonly value: string;
}

export interface ComputedTable {
  readonly table: ParsedTable;
  readonly defaults: readonly ChangedDefault[];
  /** The indexes whose keys or choice of rows SQLite has computed. */
  readonly indexes: readonly ParsedIndex[];
}

/** Returns the tables that need a conversion from `stamp` to the version of `lib`. */
export function computedTables(
  lib: SqliteLibrary,
  schema: ParsedSchema,
  stamp: SqliteVersion,
): ComputedTable[] {
  return schema
    .tables()
    .map((table) => {
      const defaults = table.columns.flatMap((column) => changedDefault(column, stamp, lib.version) ?? []);
      const hasDefault = ({ columns }: ParsedIndex): boolean =>
        columns.some(({ name }) => defaults.some(({ column }) => column === name));
      return {
        table,
        defaults,
        indexes: table.indexes.filter((index) => isComputed(index, table) || hasDefault(index)),
      };
    })
    .filter(({ defaults, indexes }) => defaults.length + indexes.length > 0);
}

function isComputed({ isPartial, columns, expressions }: ParsedIndex, table: ParsedTable): boolean {
  if (isPartial || columns.some(({ generated }) => generated !== null)) return true;
  const hasGenerated = table.columns.some(({ generated }) => generated !== null);
  return expressions.some((called) => hasGenerated || foldName(called ?? '') !== OWN_KEY_FUNCTION);
}

function changedDefault(
  { name, type, isKey, initial }: ParsedColumn,
  stamp: SqliteVersion,
  running: SqliteVersion,
): ChangedDefault | null {
  if (initial === null || isKey || !hasBuild(stamp)) return null;
  const declaration = `${type} DEFAULT ${asDefault(initial.sql)}`;
  const value = addedColumnValue(stamp, declaration);
  if (value === null || value === addedColumnValue(running, declaration)) return null;
  return { column: name, at: initial.at, value };
}

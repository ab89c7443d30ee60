/** Lists the rows that violate a foreign key. SQLite's error reports only that there are some. */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { foldName } from '../../../engine/sql/names.ts';
import type { Schema } from '../schema.ts';
import { type DiffSide, queryOne } from '../side.ts';

export interface DanglingRow {
  readonly table: string;
  /** The row's rowid, or null in a WITHOUT ROWID table. */
  readonly rowid: bigint | null;
  /** The table that lacks the referenced row. */
  readonly parent: string;
}

const MAX_REPORTED = 1_000;
/** The limit on violations in one table that are compared with those from before the merge. */
const MAX_COMPARED = 100_000;

/** Checks one table, or all tables if `table` is null. */
export async function danglingRows(
  side: DiffSide,
  table: string | null = null,
  limit = MAX_REPORTED,
): Promise<readonly DanglingRow[]> {
  const sql = `SELECT "table", rowid, parent FROM pragma_foreign_key_check(?1) LIMIT ${limit}`;
  const rows = await queryOne(side, sql, [table]);
  return rows.map(([table, rowid, parent]) => ({
    table: String(table),
    rowid: typeof rowid === 'bigint' ? rowid : null,
    parent: String(parent),
  }));
}

/** Returns the `rows` that are not in `others`. */
export function without(
  rows: readonly DanglingRow[],
  others: readonly DanglingRow[],
): readonly DanglingRow[] {
  const textOf = ({ table, rowid, parent }: DanglingRow): string =>
    JSON.stringify([table, String(rowid), parent]);
  // The rows of a WITHOUT ROWID table all look alike here, so each of `others` accounts for only one.
  const counts = new Map<string, number>();
  for (const text of others.map(textOf)) counts.set(text, (counts.get(text) ?? 0) + 1);
  return rows.filter((row) => {
    const count = counts.get(textOf(row)) ?? 0;
    counts.set(textOf(row), count - 1);
    return count <= 0;
  });
}

/**
 * Finds the violations that a merge caused while enforcement was off. It checks the `changed` tables and the
 * tables that refer to them. `before` reads the target as it was before the merge.
 */
export async function newDanglingRows(
  merged: DiffSide,
  before: DiffSide,
  { foreignKeys }: Schema,
  changed: readonly string[],
): Promise<readonly DanglingRow[]> {
  const names = new Set(changed.map(foldName));
  const keys = foreignKeys.filter((key) => names.has(foldName(key.child)) || names.has(foldName(key.parent)));
  const found: (readonly DanglingRow[])[] = [];
  for (const table of new Set(keys.map(({ child }) => child))) {
    const rows = await danglingRows(merged, table, MAX_COMPARED);
    if (rows.length === 0) continue;
    const existed = await queryOne(before, `SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ?1`, [
      table,
    ]);
    const caused = without(rows, existed.length === 0 ? [] : await danglingRows(before, table, MAX_COMPARED));
    if (caused.length === 0 && rows.length === MAX_COMPARED) {
      throw new TidemarkError(
        'TOO_LARGE',
        `${MAX_COMPARED} or more rows of table '${table}' already violate a foreign key`,
        {
          nextStep: 'Repair the rows that PRAGMA foreign_key_check lists in the target, then merge again.',
        },
      );
    }
    found.push(caused);
  }
  return found.flat();
}

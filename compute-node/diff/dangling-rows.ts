/** Lists the rows that violate a foreign key. SQLite's error reports only that there are some. */
import { type DiffSide, queryOne } from './side.ts';

export interface DanglingRow {
  readonly table: string;
  /** The row's rowid, or null in a WITHOUT ROWID table. */
  readonly rowid: bigint | null;
  /** The table that lacks the referenced row. */
  readonly parent: string;
}

const MAX_REPORTED = 1_000;

export async function danglingRows(side: DiffSide): Promise<readonly DanglingRow[]> {
  const rows = await queryOne(
    side,
    `SELECT "table", rowid, parent FROM pragma_foreign_key_check LIMIT ${MAX_REPORTED}`,
  );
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
  const known = new Set(others.map(textOf));
  return rows.filter((row) => !known.has(textOf(row)));
}

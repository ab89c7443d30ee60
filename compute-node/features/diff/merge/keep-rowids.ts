/**
 * Gives merged rows the rowids that they have in the source. A changeset does not carry the rowid of a table whose
 * key is another column, but a full-text index or an R-tree refers to it.
 */
import { quoted } from '../../../engine/sql/names.ts';
import type { DiffEvent, Projections } from '../diff.ts';
import type { MigrationPlan } from '../migration/plan.ts';
import { allRowsOf } from '../migration/projector.ts';
import type { ComparedTable } from '../rows.ts';
import type { TableShape } from '../schema.ts';
import { type DiffSide, type Row, queryOne } from '../side.ts';
import { runWithoutTriggers } from '../without-triggers.ts';

/** Compares one table of the base with the source. */
export type SourceChanges = (table: string, projections: Projections) => AsyncIterable<DiffEvent>;

/** The rows that the source inserted or renumbered. */
export type PlacedRows = readonly { readonly key: Row; readonly rowid: bigint }[];

const BATCH_ROWS = 200;

export function hasHiddenRowid({ tree, keyColumns }: TableShape): boolean {
  return tree.kind === 'rowid' && !tree.isKey && keyColumns.length > 0;
}

export async function placedRows(
  { schemas, tables }: MigrationPlan,
  shape: TableShape,
  sourceChanges: SourceChanges,
): Promise<PlacedRows> {
  const { name, keyColumns } = shape;
  const base = schemas.base.tables.get(name);
  const isComparable =
    base !== undefined &&
    hasHiddenRowid(base) &&
    JSON.stringify(base.keyColumns) === JSON.stringify(keyColumns) &&
    tables.find((table) => table.name === name)?.key !== null;
  const table: ComparedTable = {
    ...{ ...allRowsOf(shape), columns: keyColumns, keyColumns: [] },
    ...(isComparable ? { shapes: [base, shape], pairing: 'pages' } : {}),
  };
  const rows: PlacedRows[number][] = [];
  for await (const event of sourceChanges(name, new Map([[name, table]]))) {
    if (event.kind === 'row' && event.change.after !== null)
      rows.push({ key: event.change.after, rowid: event.change.key[0] as bigint });
  }
  return rows;
}

/**
 * Returns false, and changes nothing, if one of the rows is missing or another row has its rowid. With
 * `mayDisplace`, that other row gets a new rowid instead.
 */
export async function keepRowids(
  merged: DiffSide,
  shape: TableShape,
  rows: PlacedRows,
  mayDisplace: boolean,
): Promise<boolean> {
  const { name, tree, keyColumns } = shape;
  if (rows.length === 0) return true;
  if (tree.kind !== 'rowid' || tree.isKey || keyColumns.length !== rows[0]?.key.length) return false;
  const [table, rowid] = [quoted(name), quoted(tree.rowidName ?? 'rowid')];
  const where = keyColumns.map((column) => `${quoted(column)} = ?`).join(' AND ');
  const sql = `SELECT ${rowid}, EXISTS (SELECT 1 FROM ${table} WHERE ${rowid} = ?) FROM ${table} WHERE ${where}`;
  const moves: { readonly from: bigint; readonly to: bigint; readonly isTaken: boolean }[] = [];
  for (let at = 0; at < rows.length; at += BATCH_ROWS) {
    const batch = rows.slice(at, at + BATCH_ROWS);
    const found = await merged.query(batch.map((row) => ({ sql, args: [row.rowid, ...row.key] })));
    for (const [index, { rowid: to }] of batch.entries()) {
      const [from, isTaken] = found[index]?.[0] ?? [];
      if (typeof from !== 'bigint') return false;
      if (from !== to) moves.push({ from, to, isTaken: isTaken === 1n });
    }
  }
  const vacated = new Set(moves.map(({ from }) => from));
  const displaced = moves.filter(({ to, isTaken }) => isTaken && !vacated.has(to)).map(({ to }) => to);
  if (displaced.length > 0 && !mayDisplace) return false;
  // Rows may exchange rowids, so all of them first move below every rowid that is in use or wanted.
  const [[lowest, highest] = []] = await queryOne(
    merged,
    `SELECT (SELECT min(${rowid}) FROM ${table}), (SELECT max(${rowid}) FROM ${table})`,
  );
  let [free, next] = [(lowest as bigint) - 1n, (highest as bigint) + 1n];
  for (const { to } of moves) {
    if (to <= free) free = to - 1n;
    if (to >= next) next = to + 1n;
  }
  const move = `UPDATE OR ABORT ${table} SET ${rowid} = ?2 WHERE ${rowid} = ?1`;
  await runWithoutTriggers(merged, name, [
    ...displaced.map((from, index) => ({ sql: move, args: [from, next + BigInt(index)] })),
    ...moves.map(({ from }, index) => ({ sql: move, args: [from, free - BigInt(index)] })),
    ...moves.map(({ to }, index) => ({ sql: move, args: [free - BigInt(index), to] })),
  ]);
  return true;
}

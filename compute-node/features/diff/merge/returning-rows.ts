/**
 * Adds an undo's inserts and updates to its changeset, with new ids for the rows whose own are taken. They are held back
 * until the undo has the writer lock, because a client could take any id that was chosen earlier.
 */
import { NewIds, type ReturningRows } from '../new-ids.ts';
import { type ComparedTable, isSameValue, type RowChange } from '../rows.ts';
import type { Schema } from '../schema.ts';
import type { DiffSide, Row } from '../side.ts';
import { guardedColumns, type MergeChanges, rowName } from './changes.ts';

export async function addReturningRows(
  side: DiffSide,
  schema: Schema,
  { changeset, held, updated }: MergeChanges,
): Promise<NewIds> {
  const groups = new Map<ComparedTable, ReturningRows>();
  for (const [table, changes] of held) {
    const inserts = changes.filter(({ kind }) => kind === 'insert');
    const rows = inserts.map(({ key, after }) => [
      ...(table.keyColumns.length === 0 ? key : []),
      ...(after ?? []),
    ]);
    // The merge has refused any table that the target lacks.
    groups.set(table, { table: schema.tables.get(table.name)!, columns: table.columns, rows });
  }
  const ids = await NewIds.assign(side, schema, [...groups.values()]);
  for (const [table, group] of groups) {
    for (const original of held.get(table) ?? []) {
      const change = withNewIds(table, original, (row) => ids.rewrite(group, row));
      changeset.writer.add(table, change, { guarded: guardedColumns(table, change) });
      if (changeset.isFull) await changeset.stage();
      const name = rowName(table.name, change.key);
      if (change.kind === 'update' && updated.has(name)) updated.set(name, { table, change });
    }
  }
  return ids;
}

function withNewIds({ keyColumns }: ComparedTable, change: RowChange, rewrite: (row: Row) => Row): RowChange {
  const { key, before, after } = change;
  if (after === null) return change;
  if (before !== null) {
    // Only a reference that the undo sets again, as after ON DELETE SET NULL, is to the row that comes back.
    const rewritten = rewrite(after);
    const values = after.map((value, at) =>
      isSameValue(value, before[at] ?? null) ? value : (rewritten[at] ?? null),
    );
    return { ...change, after: values };
  }
  if (keyColumns.length > 0) return { ...change, after: rewrite(after) };
  const [rowid = null, ...values] = rewrite([...key, ...after]);
  return { ...change, key: [rowid], after: values };
}

/**
 * Writes reviewed edits in one transaction, and only if the edited rows have not changed since they were
 * shown. The check runs inside the transaction, before the first write.
 */
import { type PipelineOutcome, type Statement, Transaction } from '../../api/sql.ts';
import type { Cell } from '../../grid/cell.ts';
import { type Edit, editSql } from './edits.ts';
import { rowOf, rowQuery, type ShownRow } from './paging.ts';
import type { Shape } from './shape.ts';

/** Reports rows that another client changed or deleted (`now` is null) since they were shown. */
export class RowsChanged extends Error {
  readonly rows: readonly { readonly shown: ShownRow; readonly now: ShownRow | null }[];
  readonly nextStep = 'reload the rows, and make your edits again';

  constructor(rows: RowsChanged['rows']) {
    const count =
      rows.length === 1 ? 'a row that you edited has' : `${rows.length} rows that you edited have`;
    super(`${count} changed in the meantime; nothing was written`);
    this.rows = rows;
  }
}

/** Rejects with RowsChanged or with SQLite's error, in which case nothing is written. */
export async function write(volume: string, shape: Shape, edits: readonly Edit[]): Promise<PipelineOutcome> {
  const transaction = new Transaction(volume);
  const touched = edits.flatMap(({ row }) => (row === null ? [] : [row]));
  try {
    const found = await transaction.read(touched.map(({ key }) => rowQuery(shape, key)));
    const changed = touched.flatMap((shown, i) => {
      const row = found[i]!.rows[0];
      const now = row === undefined ? null : rowOf(shape, row);
      return now !== null && isSame(shown.cells, now.cells) ? [] : [{ shown, now }];
    });
    if (changed.length > 0) throw new RowsChanged(changed);
  } catch (error) {
    await transaction.rollback().catch(() => undefined);
    throw error;
  }
  return transaction.commit(edits.map((edit): Statement => ({ sql: editSql(shape, edit) })));
}

function isSame(a: readonly Cell[], b: readonly Cell[]): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

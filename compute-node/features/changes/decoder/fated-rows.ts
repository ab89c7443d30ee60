/**
 * Pairs the versions of one table's rows by the fates that their commit carries (database-file/row-fates.ts). A row
 * with a fate is looked up by its key, because its cell may have the same bytes in both states.
 */
import type { Cell } from '../../../engine/database-file/btree-page.ts';
import { parseRowKey, type RowFate, type RowKey, rowKeyOf } from '../../../engine/database-file/row-fates.ts';
import type { DecodedRow, DecodedRowChange } from '../format/encoder.ts';
import type { StoredTable } from './catalog.ts';
import type { CellPair } from './changed-cells.ts';
import { changedRows, type TableStep } from './changed-rows.ts';
import { findCell } from './page-locator.ts';
import type { StatePages } from './pages.ts';
import { decodeRow, treeKeyOf } from './records.ts';

export function* fatedRows(
  step: TableStep,
  fates: 'unknown' | readonly RowFate[],
): Generator<DecodedRowChange> {
  if (fates === 'unknown') {
    for (const change of changedRows(step)) yield { ...change, pairing: 'uncertain' };
    return;
  }
  const { pages } = step;
  const left = new Set(fates.map(([before]) => before));
  const taken = new Set(fates.map(([, after]) => after));
  const recorded = (before: DecodedRow | null, after: DecodedRow | null): readonly DecodedRowChange[] =>
    before === null && after === null ? [] : [{ kind: 'row', before, after, pairing: 'recorded' }];
  const withoutFate = (state: StatePages, { tree }: StoredTable, cell: Cell | null): Cell | null => {
    const key = cell && rowKeyOf(treeKeyOf(state, tree, cell));
    return key === null || left.has(key) || taken.has(key) ? null : cell;
  };
  const others = ([old, now]: CellPair): CellPair => [
    withoutFate(pages.before, step.before, old),
    withoutFate(pages.after, step.after, now),
  ];
  for (const { before, after } of changedRows(step, others)) yield* recorded(before, after);
  for (const [from, to] of fates) {
    yield* recorded(
      rowAt(pages.before, step.before, from),
      to === null ? null : rowAt(pages.after, step.after, to),
    );
    if (!taken.has(from)) yield* recorded(null, rowAt(pages.after, step.after, from));
  }
}

/** A key that only a collation makes equal is another key. */
function rowAt(pages: StatePages, table: StoredTable, key: RowKey): DecodedRow | null {
  const cell = findCell(pages, table.tree, parseRowKey(key));
  return cell !== null && rowKeyOf(treeKeyOf(pages, table.tree, cell)) === key
    ? decodeRow(pages, table, cell)
    : null;
}

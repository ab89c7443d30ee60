/**
 * Turns the changed cells of one table into row changes. Rows are identified by their primary key, and
 * columns by their position.
 *
 * Invariants
 * 1. Each key gets at most one change, and a changed key is a delete and an insert.
 * 2. Of two keys that a collation treats as equal, the delete comes before the insert.
 */
import { closing } from '../../../../src/base/cleanup.ts';
import { MIB } from '../../../../src/base/limits.ts';
import { isSameValue, textOfRow } from '../../diff/rows.ts';
import type { Cell } from '../../../engine/database-file/btree-page.ts';
import type { ScratchSpace } from '../../../engine/scratch/scratch-space.ts';
import { type DecodedRow, type DecodedRowChange, needsRowid } from '../format/encoder.ts';
import { ROWID_SLOT, type StoredTable } from './catalog.ts';
import { type CellPair, changedCells } from './changed-cells.ts';
import type { DirtyPages } from './dirty-pages.ts';
import type { StepPages } from './pages.ts';
import { decodeRow } from './records.ts';
import { detached, type KeyedCell, memoryOf, SpilledCells } from './spilled-cells.ts';

/** The memory for rows that wait for a row with the same key under another rowid. */
export const MAX_MOVED_BYTES = 32 * MIB;

export interface TableStep {
  readonly pages: StepPages;
  readonly dirty: DirtyPages;
  readonly before: StoredTable;
  readonly after: StoredTable;
  readonly maxMovedBytes: number;
  readonly scratch: ScratchSpace;
}

/** Returns true if the two versions of a table identify their rows in the same way. */
export function haveSameKey(a: StoredTable, b: StoredTable): boolean {
  if (a.sql === b.sql) return true;
  const ordering = (table: StoredTable): string =>
    table.tree.kind === 'rowid'
      ? `${isKeyedByTree(table)}`
      : table.tree.columns.map(({ collation, isDescending }) => `${collation} ${isDescending}`).join();
  const names = ({ key, columns }: StoredTable): string =>
    JSON.stringify(key.map((index) => columns[index]?.name));
  // Renaming a key column changes its name, and dropping an earlier column changes its position.
  return ordering(a) === ordering(b) && (a.key.join() === b.key.join() || names(a) === names(b));
}

/** `select` replaces the cells to leave out with null. */
export function* changedRows(
  step: TableStep,
  select = (pair: CellPair): CellPair => pair,
): Generator<DecodedRowChange> {
  const { pages, before, after } = step;
  const dirty = readAlike(before, after) ? step.dirty : null;
  if (dirty !== null && before.tree.rootPage === after.tree.rootPage && !dirty.trees.has(after.tree)) return;
  function* pairs(): Iterable<CellPair> {
    for (const found of changedCells(pages, before.tree, after.tree, dirty)) {
      const pair = select(found);
      if (pair[0] !== null || pair[1] !== null) yield pair;
    }
  }
  if (!isKeyedByTree(after)) {
    yield* matchedByKey(step, pairs);
    return;
  }
  for (const pair of pairs()) {
    const [old, now] = rowsOf(step, pair);
    if (old !== null && now !== null && !hasSameKey(old, now)) {
      yield { kind: 'row', before: old, after: null };
      yield { kind: 'row', before: null, after: now };
    } else if (isChange(old, now)) {
      yield { kind: 'row', before: old, after: now };
    }
  }
}

/**
 * Handles a table whose primary key is not its rowid, so that a row can move to another rowid. If the rows
 * that came or went exceed the memory limit, the tree is walked a second time.
 */
function* matchedByKey(step: TableStep, pairs: () => Iterable<CellPair>): Generator<DecodedRowChange> {
  let moved: MovedRows | null = new MovedRows();
  const bytes: [number, number] = [0, 0];
  for (const pair of pairs()) {
    const rows = rowsOf(step, pair);
    const [old, now] = rows;
    if (old !== null && now !== null && hasSameKey(old, now)) {
      if (isChange(old, now)) yield { kind: 'row', before: old, after: now };
      continue;
    }
    for (const keyed of keyedCells(pair, rows)) {
      bytes[keyed[0]] += memoryOf(keyed);
      moved?.add(keyed);
    }
    if (bytes[0] + bytes[1] > step.maxMovedBytes) moved = null;
  }
  if (moved !== null) yield* moved.changes(step);
  else if (!bytes.includes(0)) yield* matchedOnDisk(step, pairs(), bytes[0] + bytes[1]);
  else for (const [, [before, after]] of unmatched(step, pairs())) yield { kind: 'row', before, after };
}

/** Pairs rows that take `sizeBytes` in all, in groups of keys that each fit into memory. */
function* matchedOnDisk(
  step: TableStep,
  pairs: Iterable<CellPair>,
  sizeBytes: number,
): Generator<DecodedRowChange> {
  const { scratch, maxMovedBytes } = step;
  using spilled = closing(new SpilledCells(scratch, Math.ceil(sizeBytes / maxMovedBytes), maxMovedBytes));
  for (const [pair, rows] of unmatched(step, pairs))
    for (const keyed of keyedCells(pair, rows)) spilled.add(hashOfKey(rows[keyed[0]] as DecodedRow), keyed);
  for (const group of spilled.groups()) {
    const moved = new MovedRows();
    for (const keyed of group) moved.add(keyed);
    yield* moved.changes(step);
  }
}

/** Yields the pairs in which a row left its rowid or arrived at it. */
function* unmatched(step: TableStep, pairs: Iterable<CellPair>): Generator<readonly [CellPair, RowPair]> {
  for (const pair of pairs) {
    const rows = rowsOf(step, pair);
    const [old, now] = rows;
    if (old === null || now === null || !hasSameKey(old, now)) yield [pair, rows];
  }
}

/** The cells that left their rowid or arrived at one, by key. */
class MovedRows {
  readonly #sides = [new Map<string, Cell>(), new Map<string, Cell>()] as const;

  add([side, key, cell]: KeyedCell): void {
    this.#sides[side].set(key, detached(cell));
  }

  *changes(step: TableStep): Generator<DecodedRowChange> {
    const [left, arrived] = this.#sides;
    for (const [key, cell] of left)
      if (!arrived.has(key)) yield { kind: 'row', before: rowsOf(step, [cell, null])[0], after: null };
    for (const [key, cell] of arrived) {
      const [before, after] = rowsOf(step, [left.get(key) ?? null, cell]);
      if (isChange(before, after)) yield { kind: 'row', before, after };
    }
  }
}

type RowPair = readonly [DecodedRow | null, DecodedRow | null];

function rowsOf({ pages, before, after }: TableStep, [old, now]: CellPair): RowPair {
  return [old && decodeRow(pages.before, before, old), now && decodeRow(pages.after, after, now)];
}

function* keyedCells(cells: CellPair, rows: RowPair): Generator<KeyedCell> {
  for (const side of [0, 1] as const) {
    const [cell, row] = [cells[side], rows[side]];
    if (cell === null || row === null) continue;
    const key = row.table.key.map((index) => row.values[index] ?? null);
    yield [side, textOfRow(needsRowid(row) ? [...key, row.rowid] : key), cell];
  }
}

/** Returns a hash that is equal for keys that any collation treats as equal. */
function hashOfKey(row: DecodedRow): number {
  const parts = row.table.key.map((index) => {
    const text = String(row.values[index]).replace(/\0.*/s, '');
    // NOCASE ignores what follows a NUL, apart from its length.
    return text.trimEnd().toLowerCase();
  });
  const text = needsRowid(row) ? `${row.rowid}` : parts.join();
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at += 1) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return hash >>> 8;
}

function isKeyedByTree({ tree, key, columns }: StoredTable): boolean {
  return tree.kind === 'key' || key.every((index) => columns[index]?.slot === ROWID_SLOT);
}

/** Returns true if equal records are equal rows with equal keys under both definitions, apart from added columns. */
function readAlike(before: StoredTable, after: StoredTable): boolean {
  if (before.columns === after.columns) return true;
  if (before.key.join() !== after.key.join()) return false;
  return before.columns.every(({ slot, isReal, initial }, index) => {
    const column = after.columns[index];
    return column?.slot === slot && column.isReal === isReal && isSameValue(column.initial, initial);
  });
}

function hasSameKey(a: DecodedRow, b: DecodedRow): boolean {
  return a.table.key.every((index, place) =>
    isSameValue(a.values[index] ?? null, b.values[b.table.key[place] ?? 0] ?? null),
  );
}

/** An added column is no change while it has its default. A dropped column changes every row. */
function isChange(before: DecodedRow | null, after: DecodedRow | null): boolean {
  if (before === null || after === null || before.values.length > after.values.length) return true;
  return after.values.some((value, index) => {
    const old = index < before.values.length ? before.values[index] : after.table.columns[index]?.initial;
    return !isSameValue(old ?? null, value);
  });
}

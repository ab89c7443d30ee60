/**
 * Determines what became of each column in a migration. A database does not record its migrations, and a
 * renamed column can look exactly like a dropped and an added one. A column therefore counts as renamed only
 * on evidence:
 *
 * - Position. ALTER TABLE adds columns only at the end and cannot drop a key. In a table that was not rebuilt,
 *   a new name in place of a key column, or in front of a surviving column, is a rename.
 * - Values. A sample of the old column's values is found in the new column of the same rows.
 *
 * Any other column counts as dropped. That choice loses nothing, because a write to a dropped column is a
 * conflict.
 */
import type { SqlValue } from '../../engine/api.ts';
import { isSameName, quoted } from '../../engine/sql/names.ts';
import { defaultOf } from '../defaults.ts';
import { textOfRow } from '../rows.ts';
import type { TableColumn, TableShape } from '../schema.ts';
import { type DiffSide, queryOne } from '../side.ts';

export interface TableOnSide {
  readonly side: DiffSide;
  readonly shape: TableShape;
}

export interface ColumnMatch {
  /** Maps each new column to the old column that it continues. Added columns have no entry. */
  readonly origins: ReadonlyMap<TableColumn, TableColumn>;
  /** Maps the names of dropped columns to an added column that could also be their new name. */
  readonly possibleRenames: ReadonlyMap<string, string>;
}

/** How many of an old column's values a new column holds. It is `unknown` if the sample shows nothing. */
type Overlap = 'most' | 'some' | 'none' | 'unknown';

const SAMPLE_ROWS = 100;
const SEARCHED_ROWS = 100_000;
const SAMPLE_CHARS = 200;

export async function matchColumns(before: TableOnSide, after: TableOnSide): Promise<ColumnMatch> {
  const origins = new Map<TableColumn, TableColumn>();
  const [oldColumns, newColumns] = [before.shape.columns, after.shape.columns];
  const freeOld = (): TableColumn[] => {
    const matched = new Set(origins.values());
    return oldColumns.filter((column) => !matched.has(column));
  };
  const freeNew = (): TableColumn[] => newColumns.filter((column) => !origins.has(column));
  for (const [index, old] of oldColumns.entries()) {
    const now = newColumns[index];
    if (now === undefined) break;
    if (isSameName(old.name, now.name)) origins.set(now, old);
    else if (isRenamedInPlace(before.shape, after.shape, index)) {
      // A table that was dropped and created again can look the same, so the values must not contradict it.
      if (old.keyPlace > 0 || (await sample(before, after, old, [now])).get(now) !== 'none')
        origins.set(now, old);
    }
  }

  const overlaps = new Map<TableColumn, ReadonlyMap<TableColumn, Overlap>>();
  for (const old of freeOld()) overlaps.set(old, await sample(before, after, old, freeNew()));
  const overlap = (old: TableColumn, now: TableColumn): Overlap => overlaps.get(old)?.get(now) ?? 'unknown';
  const matchByName = (accepts: (found: Overlap) => boolean): void => {
    for (const old of freeOld()) {
      const now = named(freeNew(), old.name);
      if (now !== undefined && accepts(overlap(old, now))) origins.set(now, old);
    }
  };
  // A name alone is not proof: a migration may rename a column and give its name to another one.
  matchByName((found) => found === 'most' || found === 'unknown');
  const pairs = freeOld().flatMap((old) =>
    freeNew().flatMap((now) => (overlap(old, now) === 'most' ? [{ old, now }] : [])),
  );
  for (const pair of pairs) {
    const isOnlyMatch = pairs.every(
      (other) => other === pair || (other.old !== pair.old && other.now !== pair.now),
    );
    if (isOnlyMatch) origins.set(pair.now, pair.old);
  }
  matchByName(() => true);

  const possibleRenames = new Map<string, string>();
  for (const old of freeOld()) {
    const now = freeNew().find((column) => overlap(old, column) !== 'none');
    if (now !== undefined) possibleRenames.set(old.name, now.name);
  }
  return { origins, possibleRenames };
}

function named(columns: readonly TableColumn[], name: string): TableColumn | undefined {
  return columns.find((column) => isSameName(column.name, name));
}

function isRenamedInPlace(before: TableShape, after: TableShape, index: number): boolean {
  const [old, now] = [before.columns[index], after.columns[index]];
  if (old === undefined || now === undefined || before.rootPage !== after.rootPage) return false;
  if (named(after.columns, old.name) !== undefined || named(before.columns, now.name) !== undefined)
    return false;
  if (old.declaredType !== now.declaredType || old.keyPlace !== now.keyPlace) return false;
  const isFollowed = before.columns.some(({ name }, at) => at > index && after.columns[at]?.name === name);
  return old.keyPlace > 0 || isFollowed;
}

/** Looks up a sample of the old column's values in each of the new columns. */
async function sample(
  before: TableOnSide,
  after: TableOnSide,
  old: TableColumn,
  candidates: readonly TableColumn[],
): Promise<ReadonlyMap<TableColumn, Overlap>> {
  const overlaps = new Map<TableColumn, Overlap>();
  const keys = sharedKey(before.shape, after.shape);
  if (keys === null || candidates.length === 0) return overlaps;
  const rows = await queryOne(
    before.side,
    `SELECT * FROM (SELECT ${shortened(old)} AS "tidemark: value", ${keys[0].map(quoted).join(', ')}
                      FROM ${quoted(before.shape.name)} LIMIT ${SEARCHED_ROWS})
      WHERE "tidemark: value" IS NOT NULL LIMIT ${SAMPLE_ROWS}`,
  );
  const where = keys[1].map((name) => `${quoted(name)} = ?`).join(' AND ');
  const sql = `SELECT ${candidates.map(shortened).join(', ')} FROM ${quoted(after.shape.name)} WHERE ${where} LIMIT 1`;
  const found =
    rows.length === 0 ? [] : await after.side.query(rows.map((row) => ({ sql, args: row.slice(1) })));
  for (const [index, now] of candidates.entries()) {
    // A new column holds its default whether or not it was copied.
    const initial = looseText(await defaultOf(after.side, after.shape, now));
    const pairs = rows.flatMap(([value = null], at): (readonly [string, string])[] => {
      const row = found[at]?.[0];
      return row === undefined || looseText(value) === initial
        ? []
        : [[looseText(value), looseText(row[index] ?? null)]];
    });
    overlaps.set(now, overlapOf(pairs));
  }
  return overlaps;
}

/** Counts distinct values, not rows, because two unrelated flags agree in many rows by chance. */
function overlapOf(pairs: readonly (readonly [string, string])[]): Overlap {
  if (pairs.length === 0) return 'unknown';
  if (pairs.every(([old, now]) => old !== now)) return 'none';
  const values = [...new Set(pairs.map(([old]) => old))];
  const carried = values.filter((value) => {
    const rows = pairs.filter(([old]) => old === value);
    return rows.filter(([, now]) => now === value).length >= 0.9 * rows.length;
  });
  const isFlag = carried.every((value) => value.length === 1);
  const needed = isFlag ? Math.floor(values.length / 2) + 1 : values.length / 2;
  return carried.length >= needed ? 'most' : 'some';
}

/** Returns the columns that identify the same row before and after the migration, or null if there are none. */
function sharedKey(
  before: TableShape,
  after: TableShape,
): readonly [readonly string[], readonly string[]] | null {
  const has = ({ columns }: TableShape, key: readonly string[]): boolean =>
    key.length > 0 && key.every((name) => named(columns, name) !== undefined);
  if (has(before, after.keyColumns)) return [after.keyColumns, after.keyColumns];
  if (has(after, before.keyColumns)) return [before.keyColumns, before.keyColumns];
  const [old, now] = [rowKeyOf(before), rowKeyOf(after)];
  return old.length > 0 && old.length === now.length ? [old, now] : null;
}

/** Returns the names of the primary key's columns, or else the name of the rowid. */
export function rowKeyOf({ keyColumns, tree }: TableShape): readonly string[] {
  return keyColumns.length > 0 || tree.kind === 'key' || tree.rowidName === null
    ? keyColumns
    : [tree.rowidName];
}

function shortened({ name }: TableColumn): string {
  const column = quoted(name);
  return `iif(typeof(${column}) IN ('text', 'blob'), substr(${column}, 1, ${SAMPLE_CHARS}), ${column})`;
}

/** Returns a text that survives a change of the column's type. */
function looseText(value: SqlValue): string {
  if (value === null || value instanceof Uint8Array) return `\0${textOfRow([value])}`;
  return String(value).replace(/^(-?\d+)\.0$/, '$1');
}

/**
 * Looks for a sample of an old column's values in the columns after a migration. Equal values never prove a
 * rename, because unrelated columns can agree. They only raise a doubt, or rule a reading out.
 */
import type { SqlValue } from '../../../engine/api.ts';
import { isSameName, quoted } from '../../../engine/sql/names.ts';
import { defaultOf } from '../defaults.ts';
import { textOfRow } from '../rows.ts';
import { type TableColumn, type TableShape, rowKeyOf } from '../schema.ts';
import { type DiffSide, queryOne } from '../side.ts';

export interface TableOnSide {
  readonly side: DiffSide;
  readonly shape: TableShape;
}

/**
 * How many of an old column's values a new column holds. It is `unfilled` if the new column has only its default
 * instead, and `unknown` if the sample shows nothing.
 */
export type Overlap = 'most' | 'some' | 'none' | 'unfilled' | 'unknown';

const SAMPLE_ROWS = 100;
const SEARCHED_ROWS = 100_000;
const SAMPLE_CHARS = 200;

/** Returns the overlap of `old` with each column of `after`, by its name. */
export async function sample(
  before: TableOnSide,
  after: TableOnSide,
  old: TableColumn,
): Promise<ReadonlyMap<string, Overlap>> {
  const overlaps = new Map<string, Overlap>();
  const keys = sharedKey(before.shape, after.shape);
  if (keys === null) return overlaps;
  const { columns } = after.shape;
  const rows = await queryOne(
    before.side,
    `SELECT * FROM (SELECT ${shortened(old)} AS "tidemark: value", ${keys[0].map(quoted).join(', ')}
                      FROM ${quoted(before.shape.name)} LIMIT ${SEARCHED_ROWS})
      WHERE "tidemark: value" IS NOT NULL LIMIT ${SAMPLE_ROWS}`,
  );
  if (rows.length === 0) return overlaps;
  const where = keys[1].map((name) => `${quoted(name)} = ?`).join(' AND ');
  const sql = `SELECT ${columns.map(shortened).join(', ')} FROM ${quoted(after.shape.name)} WHERE ${where} LIMIT 1`;
  const found = await after.side.query(rows.map((row) => ({ sql, args: row.slice(1) })));
  for (const [index, now] of columns.entries()) {
    // A new column holds its default whether or not it was copied.
    const initial = looseText(await defaultOf(after.side, after.shape, now));
    const pairs = rows.flatMap(([value = null], at): (readonly [string, string])[] => {
      const row = found[at]?.[0];
      return row === undefined || looseText(value) === initial
        ? []
        : [[looseText(value), looseText(row[index] ?? null)]];
    });
    overlaps.set(now.name, overlapOf(pairs, initial));
  }
  return overlaps;
}

/** Counts distinct values, not rows, because two unrelated flags agree in many rows by chance. */
function overlapOf(pairs: readonly (readonly [string, string])[], initial: string): Overlap {
  if (pairs.length === 0) return 'unknown';
  if (pairs.every(([, now]) => now === initial)) return 'unfilled';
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
    key.length > 0 && key.every((name) => columns.some((column) => isSameName(column.name, name)));
  if (has(before, after.keyColumns)) return [after.keyColumns, after.keyColumns];
  if (has(after, before.keyColumns)) return [before.keyColumns, before.keyColumns];
  const [old, now] = [rowKeyOf(before), rowKeyOf(after)];
  return old.length > 0 && old.length === now.length ? [old, now] : null;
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

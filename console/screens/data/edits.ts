/** Collects pending edits, and converts them to the SQL that the user reviews. */
import type { Value } from '../../api/value.ts';
import { type Cell, cellOf } from '../../grid/cell.ts';
import { nameSql, valueSql } from './literal.ts';
import type { ShownRow } from './paging.ts';
import type { Shape } from './shape.ts';

export interface Edit {
  readonly kind: 'insert' | 'update' | 'delete';
  /** The row as it was shown, or null for a new row. */
  readonly row: ShownRow | null;
  /** New values, by column. */
  readonly values: ReadonlyMap<string, Value>;
}

/** Edits by row key. New rows have generated keys. */
export type Edits = ReadonlyMap<string, Edit>;

export function nameOfRow({ key }: ShownRow): string {
  return JSON.stringify(key);
}

export function withValue(edits: Edits, row: ShownRow, column: string, value: Value | undefined): Edits {
  const name = nameOfRow(row);
  const values = new Map(edits.get(name)?.values);
  if (value === undefined) values.delete(column);
  else values.set(column, value);
  const next = new Map(edits);
  if (values.size === 0) next.delete(name);
  else next.set(name, { kind: 'update', row, values });
  return next;
}

export function withDeletion(edits: Edits, row: ShownRow): Edits {
  const name = nameOfRow(row);
  const next = new Map(edits);
  if (next.get(name)?.kind === 'delete') next.delete(name);
  else next.set(name, { kind: 'delete', row, values: new Map() });
  return next;
}

export function withoutEdit(edits: Edits, name: string): Edits {
  const next = new Map(edits);
  next.delete(name);
  return next;
}

export function editSql({ table, keys }: Shape, { kind, row, values }: Edit): string {
  const name = nameSql(table.name);
  const where = keys.map((sql, i) => `${sql} = ${valueSql(row?.key[i] ?? { type: 'null' })}`).join(' AND ');
  if (kind === 'delete') return `DELETE FROM ${name} WHERE ${where};`;
  const set = [...values].map(([column, value]) => [nameSql(column), valueSql(value)] as const);
  if (kind === 'update') {
    return `UPDATE ${name} SET ${set.map(([column, value]) => `${column} = ${value}`).join(', ')} WHERE ${where};`;
  }
  if (set.length === 0) return `INSERT INTO ${name} DEFAULT VALUES;`;
  return `INSERT INTO ${name}(${set.map(([column]) => column).join(', ')}) VALUES (${set.map(([, value]) => value).join(', ')});`;
}

/** Returns the row's cells with its pending edit applied. */
export function editedCells({ table }: Shape, row: ShownRow | null, edit: Edit | undefined): readonly Cell[] {
  return table.columns.map(({ name }, i): Cell => {
    const value = edit?.values.get(name);
    return value === undefined ? (row?.cells[i] ?? { type: 'default' }) : cellOf(value);
  });
}

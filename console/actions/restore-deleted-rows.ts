/** Restores the deleted rows that the user selected. */
import { admin, type DiffEventJson } from '../api/admin.ts';
import { nameSql } from '../screens/data/literal.ts';
import { notifyCommit } from './committed.ts';

type RowChange = Extract<DiffEventJson, { kind: 'insert' | 'update' | 'delete' }>;
type ValueJson = RowChange['key'][number];

export interface PickedRow {
  readonly table: string;
  readonly keyColumns: readonly string[];
  readonly key: RowChange['key'];
}

/** `from` is a point in time (VOLUME@WHEN) at which the rows still existed. */
export async function restoreDeletedRows(
  volume: string,
  from: string,
  rows: readonly PickedRow[],
): Promise<void> {
  for (const sql of selectsOf(rows)) {
    const { inserted, table, lsn, applied, different } = await admin.restoreRows(from, sql, false);
    if (!applied && different > 0)
      throw new Error(`${table} now has different rows with these keys; nothing was restored`);
    notifyCommit(volume, `Restored ${inserted === 1 ? '1 row' : `${inserted} rows`} in ${table}`, lsn);
  }
}

/** Returns one SELECT per table. */
export function selectsOf(rows: readonly PickedRow[]): readonly string[] {
  const tables = new Map<string, PickedRow[]>();
  for (const row of rows) tables.set(row.table, [...(tables.get(row.table) ?? []), row]);
  return [...tables].map(([table, picked]) => {
    const columns = picked[0]!.keyColumns.length === 0 ? ['rowid'] : picked[0]!.keyColumns.map(nameSql);
    const keys = picked.map(({ key }) =>
      columns.map((column, i) => `${column} = ${valueToSql(key[i] ?? null)}`).join(' AND '),
    );
    return `SELECT * FROM ${nameSql(table)} WHERE ${keys.map((key) => `(${key})`).join(' OR ')}`;
  });
}

function valueToSql(value: ValueJson): string {
  if (value === null) return 'NULL';
  if (typeof value === 'number') return String(value);
  if (typeof value === 'string') return `'${value.replaceAll("'", "''")}'`;
  if ('integer' in value) return value.integer;
  if ('real' in value) return value.real.replace('Infinity', '9e999');
  const bytes = Array.from(atob(value.blob), (char) => char.charCodeAt(0).toString(16).padStart(2, '0'));
  return value.isText ? `CAST(x'${bytes.join('')}' AS TEXT)` : `x'${bytes.join('')}'`;
}

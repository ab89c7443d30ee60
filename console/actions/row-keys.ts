/** Names rows by their keys, for users and in SQL. */
import type { DiffEventJson, MergeJson } from '../api/admin.ts';
import { nameSql } from '../screens/data/literal.ts';

type RowChange = Extract<DiffEventJson, { kind: 'insert' | 'update' | 'delete' }>;
type ValueJson = RowChange['key'][number];

export interface PickedRow {
  readonly table: string;
  readonly keyColumns: readonly string[];
  readonly key: RowChange['key'];
}

export function keyText(columns: readonly string[], key: RowChange['key']): string {
  return columns.map((column, i) => `${column} = ${valueToSql(key[i] ?? null)}`).join(', ');
}

const MAX_NAMED_IDS = 5;

/** Returns a further sentence about the rows that came back under new ids, or nothing if none did. */
export function newIdsText({
  newIds = [],
  takenIds = 0,
}: Partial<Pick<MergeJson, 'newIds' | 'takenIds'>>): string {
  if (newIds.length === 0) return '';
  const named = newIds.slice(0, MAX_NAMED_IDS).map(({ table, from, to }) => `${table} ${from} → ${to}`);
  const more = takenIds > named.length ? `, and ${(takenIds - named.length).toLocaleString('en')} more` : '';
  return `. New ids: ${named.join(', ')}${more}`;
}

/** Returns one SELECT per table, in an order that does not depend on that of the rows. */
export function selectsOf(rows: readonly PickedRow[]): string {
  const selects = [...Map.groupBy(rows, ({ table }) => table)].map(([table, picked]) => {
    const columns = picked[0]!.keyColumns.map(nameSql).join(', ') || 'rowid';
    const keys = picked.map(({ key }) => `(${key.map(valueToSql).join(', ')})`);
    return `SELECT * FROM ${nameSql(table)} WHERE (${columns}) IN (VALUES ${keys.join(', ')})`;
  });
  return selects.sort().join('; ');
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

/** Computes the values that SQLite stores in a column: its default, and conversions by its affinity. */
import type { SqlValue } from '../../engine/api.ts';
import { callsIn } from '../../engine/sql/calls.ts';
import { isName, keywordOf } from '../../engine/sql/syntax.ts';
import { defaultText } from '../../engine/sql/table-definition.ts';
import { tokensOf } from '../../engine/sql/tokens.ts';
import { type Affinity, affinityOf } from '../../engine/worker/sqlite/table-layout.ts';
import type { TableColumn, TableShape } from './schema.ts';
import { type DiffSide, queryOne } from './side.ts';
import { isVolatile } from './volatile.ts';

/** In a TEXT column, SQLite 3.54 gives existing rows such a default as it is written: 1.50 is '1.50'. */
const REAL_LITERAL = /^\+?(-?(?=\d*[.e])[\d.]+(?:e[+-]?\d+)?)$/i;
/** The results of these functions depend on the connection's earlier writes. */
const WRITE_COUNTS: readonly string[] = ['changes', 'total_changes', 'last_insert_rowid'];

/** Returns the default that every row gets, or undefined if evaluating it would invent a value. */
export async function constantDefaultOf(
  side: DiffSide,
  table: TableShape,
  column: TableColumn,
): Promise<SqlValue | undefined> {
  const tokens = tokensOf(column.defaultSql ?? '');
  const readsCount = [...callsIn(tokens).functions.values()].some((name) => WRITE_COUNTS.includes(name));
  return readsCount || isVolatile(tokens) ? undefined : defaultOf(side, table, column);
}

/** Returns the value that existing rows get when the column is added. A volatile default gives a new value each time. */
export async function defaultOf(
  side: DiffSide,
  { isStrict }: TableShape,
  { defaultSql, declaredType }: TableColumn,
): Promise<SqlValue> {
  if (defaultSql === null) return null;
  // SQLite applies no affinity to TRUE and FALSE in existing rows.
  const affinity = /^(?:true|false)$/i.test(defaultSql) ? 'none' : affinityOf(declaredType, isStrict);
  const spelled = affinity === 'text' ? spellingOfReal(defaultSql) : null;
  const text = spelled ?? defaultText(defaultSql);
  // An expression may end in a comment.
  let value = text === null ? `(${defaultSql}\n)` : '?1';
  if (spelled !== null) value = `iif(sqlite_version() GLOB '3.54.*', ?1, (${defaultSql}\n))`;
  const [row] = await queryOne(side, `SELECT ${stored(value, affinity)}`, text === null ? [] : [text]);
  return row?.[0] ?? null;
}

/** Returns true if the default may differ from row to row, as `CURRENT_TIMESTAMP` and `random()` do. */
export function hasVolatileDefault({ defaultSql }: TableColumn): boolean {
  return tokensOf(defaultSql ?? '').some(
    (token, at, tokens) =>
      /^CURRENT_(?:DATE|TIME|TIMESTAMP)$/.test(keywordOf(token)) ||
      (isName(token) && keywordOf(tokens[at + 1]) === '('),
  );
}

/** Returns null unless the default is a real number. */
function spellingOfReal(defaultSql: string): string | null {
  const number = tokensOf(defaultSql)
    .map(({ kind, text }) => (kind === 'number' ? text.replaceAll('_', '') : kind === 'symbol' ? text : '?'))
    .join('');
  return REAL_LITERAL.exec(number)?.[1] ?? null;
}

/** Returns SQL that converts a value as a column's affinity does (sqlite.org/datatype3.html, section 3). */
export function stored(value: string, affinity: Affinity): string {
  if (affinity === 'none') return value;
  if (affinity === 'text')
    return `iif(typeof(${value}) IN ('integer', 'real'), CAST(${value} AS TEXT), ${value})`;
  const number = `CAST(${value} AS NUMERIC)`;
  const whole = `CAST(${number} AS INTEGER)`;
  const converted =
    affinity === 'real' ? `CAST(${value} AS REAL)` : `iif(${number} = ${whole}, ${whole}, ${number})`;
  // The comparison applies numeric affinity to the value, so it holds only for a well-formed number.
  return `iif(${value} = ${number}, ${converted}, ${value})`;
}

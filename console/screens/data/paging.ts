/**
 * Reads a table in pages by key, never by OFFSET, so the ten-millionth row loads as fast as the first. A
 * sorted view is ordered by the column and then by key. Rows where the column is NULL are read in a separate
 * phase, so that each phase is one index range.
 *
 * Each result row contains: the key; the sort value, if it is short; the displayed value of each column; and
 * one letter per column for its type, which is `c` for a text that is cut; and digests of values that are not shown whole.
 */
import type { Result, Statement } from '../../api/sql.ts';
import type { Value } from '../../api/value.ts';
import { type Cell, cellOf } from '../../grid/cell.ts';
import type { TableColumn } from '../../state/schema.ts';
import { type Filter, filterSql } from './filter-sql.ts';
import { nameSql, valueSql } from './literal.ts';
import type { Shape } from './shape.ts';

const PAGE_ROWS = 200;
/** The row limit for views and tables that have no key to page by. */
const KEYLESS_ROWS = 1_000;
/** The grid loads this much of a text. The rest is read when the value is opened. */
const SHOWN_CHARACTERS = 400;
/** A page has no digest of a larger value, because it would have to read all of it. */
const HASHED_BYTES = 65_536;
export const COUNTED_ROWS = 10_000;

export interface View {
  readonly filters: readonly Filter[];
  readonly sort: { readonly column: string; readonly isDown: boolean } | null;
  /** True if the pages begin with the last row, and go towards the first. */
  readonly isBackwards?: boolean;
}

export interface ShownRow {
  /** The row's key, which is empty if the table has none. */
  readonly key: readonly Value[];
  readonly columns: readonly string[];
  readonly cells: readonly Cell[];
  /** The point in time of the row's page, at which missing digests can be read. */
  readonly lsn: string | null;
  /** The digests of the texts and blobs, by column. */
  readonly digests?: ReadonlyMap<string, string>;
}

/** Returns true if different values can be shown as this cell. Invalid UTF-8 arrives as U+FFFD. */
export function isPartial(cell: Cell): boolean {
  return cell.type === 'blob' || (cell.type === 'text' && (cell.isCut || cell.text.includes('\ufffd')));
}

/** The phase `all` is used when rows are sorted by key only. */
type Phase = 'all' | 'null' | 'value';

/** Where the next page begins. */
export interface Anchor {
  readonly phase: Phase;
  readonly after: { readonly key: readonly Value[]; readonly sorted: Value | null } | null;
}

export interface Page {
  readonly rows: readonly ShownRow[];
  /** The start of the next page, or null if this is the last page. */
  readonly next: Anchor | null;
}

export type Run = (statement: Statement) => Promise<Pick<Result, 'rows'> & { readonly lsn?: string | null }>;

/** Reads the page that starts at `from`, or the first page if `from` is null. */
export async function readPage(shape: Shape, view: View, from: Anchor | null, run: Run): Promise<Page> {
  const rows: ShownRow[] = [];
  const phases = phasesOf(shape, view);
  let anchor = from ?? { phase: phases[0]!, after: null };
  const wanted = shape.keys.length === 0 ? KEYLESS_ROWS : PAGE_ROWS;
  for (;;) {
    const limit = wanted - rows.length;
    const { rows: found, lsn = null } = await run(pageQuery(shape, view, anchor, limit));
    const read = found.map((row) => rowOf(shape, row, lsn));
    rows.push(...read);
    const last = read.at(-1);
    if (read.length === limit && last !== undefined) {
      const next = { phase: anchor.phase, after: { key: last.key, sorted: sortedOf(shape, found.at(-1)!) } };
      return { rows, next: shape.keys.length === 0 ? null : next };
    }
    const following = phases[phases.indexOf(anchor.phase) + 1];
    if (following === undefined) return { rows, next: null };
    anchor = { phase: following, after: null };
  }
}

function pageQuery(shape: Shape, view: View, { phase, after }: Anchor, limit: number): Statement {
  const { keys, table } = shape;
  const { sort } = view;
  const isDown = isDescending(view);
  const column = phase === 'all' ? null : nameSql(sort!.column);
  const wheres = view.filters.map((filter) => filterSql(filter, table.columns));
  if (phase === 'null') wheres.push({ sql: `${column} IS NULL`, args: [] });
  if (phase === 'value') wheres.push({ sql: `${column} IS NOT NULL`, args: [] });
  if (after !== null) wheres.push(afterSql(shape, phase === 'value' ? column : null, after, isDown));
  const orderedBy = [...(phase === 'value' ? [column!] : []), ...keys].map(
    (sql) => sql + (isDown ? ' DESC' : ''),
  );
  const unkeyed =
    keys.length === 0 && sort !== null ? [`${nameSql(sort.column)}${isDown ? ' DESC' : ''}`] : [];
  const order = [...orderedBy, ...unkeyed];
  return {
    sql: [
      `SELECT ${[...keys, sortedSql(column), ...shownSql(table.columns), digestsSql(shape, true)].join(', ')}`,
      `FROM ${nameSql(table.name)}`,
      ...whereSql(wheres),
      ...(order.length === 0 ? [] : [`ORDER BY ${order.join(', ')}`]),
      `LIMIT ${limit}`,
    ].join(' '),
    args: wheres.flatMap(({ args }) => args ?? []),
  };
}

/**
 * Results show half of a surrogate pair as U+FFFD, and so does GLOB. Such text gets a byte that makes the statement
 * fail with NOT_UTF8, like any other text that is not UTF-8. GLOB also takes U+FFFE and U+FFFF for U+FFFD.
 */
function exactSql(name: string): string {
  const rest = [65_533, 65_534, 65_535].reduce((sql, code) => `replace(${sql}, char(${code}), '')`, name);
  const hasHalf = `typeof(${name}) = 'text' AND instr(CAST(${name} AS BLOB), x'ed') AND ${rest} GLOB char(42, 65533, 42)`;
  return `iif(${hasHalf}, CAST(x'ff' AS TEXT), ${name}) AS ${name}`;
}

/** Selects the complete values of all rows that pass the filters, in the order of the grid. */
export function wholeQuery({ table, keys }: Shape, { filters, sort }: View): Statement {
  const wheres = filters.map((filter) => filterSql(filter, table.columns));
  const order = [...(sort === null ? [] : [nameSql(sort.column)]), ...keys].map(
    (sql) => `${nameSql(table.name)}.${sql}${sort?.isDown ? ' DESC' : ''}`,
  );
  return {
    sql: [
      `SELECT ${table.columns.map(({ name }) => exactSql(nameSql(name))).join(', ')} FROM ${nameSql(table.name)}`,
      ...whereSql(wheres),
      ...(order.length === 0 ? [] : [`ORDER BY ${order.join(', ')}`]),
    ].join(' '),
    args: wheres.flatMap(({ args }) => args ?? []),
  };
}

/** Counts at most `limit` rows, or all rows if `limit` is null. */
export function countQuery({ table }: Shape, { filters }: View, limit: number | null): Statement {
  const wheres = filters.map((filter) => filterSql(filter, table.columns));
  const rows = [`FROM ${nameSql(table.name)}`, ...whereSql(wheres)].join(' ');
  return {
    sql:
      limit === null ? `SELECT count(*) ${rows}` : `SELECT count(*) FROM (SELECT 1 ${rows} LIMIT ${limit})`,
    args: wheres.flatMap(({ args }) => args ?? []),
  };
}

/** Selects one row in the same format as a page, with the digests of all its texts and blobs. */
export function rowQuery(shape: Shape, key: readonly Value[]): Statement {
  const { keys, table } = shape;
  return {
    sql: `SELECT ${[...keys, 'NULL', ...shownSql(table.columns), digestsSql(shape, false)].join(', ')} FROM ${nameSql(table.name)} WHERE ${keySql(shape, key)}`,
  };
}

export function keySql({ keys }: Shape, key: readonly Value[]): string {
  return keys.map((sql, i) => `${sql} = ${valueSql(key[i] ?? { type: 'null' })}`).join(' AND ');
}

export function rowOf({ keys, table }: Shape, row: readonly Value[], lsn: string | null): ShownRow {
  const columns = table.columns.map(({ name }) => name);
  const shown = row.slice(keys.length + 1);
  const [letters = '', digests = ''] = shown
    .slice(columns.length)
    .map((value) => (value.type === 'text' ? value.value : ''));
  return {
    key: row.slice(0, keys.length),
    columns,
    cells: columns.map((_column, i) => shownCell(shown[i]!, letters[i]!)),
    lsn,
    digests: new Map(
      digests.split(',').flatMap((one, i) => (one === '' ? [] : [[columns[i]!, one] as const])),
    ),
  };
}

function shownCell(value: Value, type: string): Cell {
  if (type === 'b' && value.type === 'integer') return { type: 'blob', sizeBytes: Number(value.value) };
  return type === 'c' && value.type === 'text'
    ? { type: 'text', text: value.value, isCut: true }
    : cellOf(value);
}

function phasesOf({ table, keys }: Shape, view: View): readonly Phase[] {
  const { sort } = view;
  if (sort === null || keys.length === 0 || nameSql(sort.column) === keys[0]) return ['all'];
  const isNotNull = table.columns.find(({ name }) => name === sort.column)?.isNotNull ?? false;
  if (isNotNull) return ['value'];
  return isDescending(view) ? ['value', 'null'] : ['null', 'value'];
}

function isDescending({ sort, isBackwards = false }: View): boolean {
  return (sort?.isDown ?? false) !== isBackwards;
}

function sortedOf({ keys }: Shape, row: readonly Value[]): Value {
  return row[keys.length]!;
}

/** Omits long sort values. The query for the next page looks them up by key. */
function sortedSql(column: string | null): string {
  if (column === null) return 'NULL';
  return `CASE WHEN typeof(${column}) IN ('text', 'blob') AND length(${column}) > ${SHOWN_CHARACTERS} THEN NULL ELSE ${column} END`;
}

function shownSql(columns: readonly TableColumn[]): readonly string[] {
  const names = columns.map(({ name }) => nameSql(name));
  const values = names.map(
    (name) =>
      `CASE typeof(${name}) WHEN 'text' THEN substr(${name}, 1, ${SHOWN_CHARACTERS}) WHEN 'blob' THEN length(${name}) ELSE ${name} END`,
  );
  // substr() also ends at a NUL.
  const letters = names.map(
    (name) =>
      `CASE WHEN typeof(${name}) = 'text' AND octet_length(${name}) > octet_length(substr(${name}, 1, ${SHOWN_CHARACTERS})) THEN 'c' ELSE substr(typeof(${name}), 1, 1) END`,
  );
  return [...values, concatenated(letters)];
}

/** Joins the digests with commas. Without a hash function, a value stands for itself. */
function digestsSql({ table, keys, canHash }: Shape, isOfPage: boolean): string {
  if (keys.length === 0) return "''";
  const digestSql = (name: string): string => {
    const least = `iif(typeof(${name}) = 'text', ${SHOWN_CHARACTERS}, 0)`;
    const size = isOfPage ? ` AND octet_length(${name}) BETWEEN ${least} AND ${HASHED_BYTES}` : '';
    return `iif(typeof(${name}) IN ('text', 'blob')${size}, hex(${canHash ? `crypto_sha256(${name})` : name}) || '.,', ',')`;
  };
  return concatenated(table.columns.map(({ name }) => digestSql(nameSql(name))));
}

function afterSql(
  { keys, table }: Shape,
  column: string | null,
  { key, sorted }: NonNullable<Anchor['after']>,
  isDown: boolean,
): Statement {
  const sign = isDown ? '<' : '>';
  const marks = keys.map(() => '?').join(', ');
  if (column === null) return { sql: `(${keys.join(', ')}) ${sign} (${marks})`, args: key };
  const isKnown = sorted !== null && sorted.type !== 'null';
  const ofRow = `(SELECT ${column} FROM ${nameSql(table.name)} WHERE ${keys.map((sql) => `${sql} = ?`).join(' AND ')})`;
  return {
    sql: `(${[column, ...keys].join(', ')}) ${sign} (${isKnown ? '?' : ofRow}, ${marks})`,
    args: [...(isKnown ? [sorted] : key), ...key],
  };
}

function whereSql(wheres: readonly Statement[]): readonly string[] {
  return wheres.length === 0 ? [] : [`WHERE ${wheres.map(({ sql }) => sql).join(' AND ')}`];
}

/** SQLite limits the depth of an expression, so the parts are joined as a balanced tree. */
function concatenated(parts: readonly string[]): string {
  if (parts.length === 1) return parts[0]!;
  const half = Math.floor(parts.length / 2);
  return `(${concatenated(parts.slice(0, half))} || ${concatenated(parts.slice(half))})`;
}

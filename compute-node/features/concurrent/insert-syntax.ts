/**
 * Recognizes `INSERT … VALUES` and `INSERT … DEFAULT VALUES`, and rewrites such a statement so that its rows
 * get reserved rowids. SQLite has already accepted the statement, so this code need not detect syntax errors.
 * The rewritten statement has the same parameters in the same order.
 */
import { foldName, quoted } from '../../engine/sql/names.ts';
import { writeHeadOf } from '../../engine/sql/row-statements.ts';
import { statementTokens } from '../../engine/sql/script.ts';
import { keywordOf, listAt } from '../../engine/sql/syntax.ts';
import type { Token } from '../../engine/sql/tokens.ts';
import { ROWID_FUNCTION } from './rowid-function.ts';
import type { TableKey } from './table-key.ts';

/** The tokens of one expression. */
type Expression = readonly Token[];

export interface Insert {
  readonly sql: string;
  readonly tokens: readonly Token[];
  readonly table: string;
  /** The column names in lower case, or null if the statement lists none. */
  readonly columns: readonly string[] | null;
  /** The index of the token after the column list: VALUES or DEFAULT. */
  readonly source: number;
  /** The rows, or null for DEFAULT VALUES. */
  readonly rows: readonly (readonly Expression[])[] | null;
}

export interface RewrittenInsert {
  readonly sql: string;
  readonly rowCount: number;
  /** The indexes (from 0) of the parameters that supply keys. The rewrite applies only if all are NULL. */
  readonly keyParameters: readonly number[];
}

interface Edit {
  readonly at: number;
  readonly end: number;
  readonly text: string;
}

/** Returns null for any other statement, and for a table outside the main database. */
export function parseInsert(sql: string): Insert | null {
  const tokens = statementTokens(sql);
  const head = writeHeadOf(tokens);
  if (head?.verb !== 'INSERT' || head.hasWith || foldName(head.schema ?? 'main') !== 'main') return null;
  const { table } = head;
  let at = head.next;

  let columns: string[] | null = null;
  if (keywordOf(tokens[at]) === '(') {
    const list = listAt(tokens, at);
    if (list.items.some((name) => name.length !== 1)) return null;
    columns = list.items.map(([name]) => foldName(name?.text ?? ''));
    at = list.next;
  }
  const source = at;
  if (keywordOf(tokens[at]) === 'DEFAULT') return { sql, tokens, table, columns, source, rows: null };
  if (keywordOf(tokens[at]) !== 'VALUES') return null;

  const rows: (readonly Expression[])[] = [];
  do {
    const list = listAt(tokens, at + 1);
    rows.push(list.items);
    at = list.next;
  } while (keywordOf(tokens[at]) === ',');
  // Anything else makes the VALUES part of a compound SELECT.
  const isComplete =
    at >= tokens.length || keywordOf(tokens[at]) === 'ON' || keywordOf(tokens[at]) === 'RETURNING';
  return isComplete ? { sql, tokens, table, columns, source, rows } : null;
}

/** Returns null if the statement may choose a key itself. `parameterCount` is SQLite's count. */
export function rewriteInsert(insert: Insert, key: TableKey, parameterCount: number): RewrittenInsert | null {
  const { sql, tokens, source, rows } = insert;
  const sourceAt = tokens[source]?.at ?? 0;
  if (rows === null) {
    const text = ` (${quoted(key.name)}) VALUES (${rowidOf(0)})`;
    const edit = { at: sourceAt, end: tokens[source + 1]?.end ?? 0, text };
    return insert.columns === null ? { sql: edited(sql, [edit]), rowCount: 1, keyParameters: [] } : null;
  }
  // An upsert could move a row to a rowid that is reserved for a later row.
  if (rows.length > 1 && assignsTo(tokens.slice(source), key.names)) return null;

  const columns = insert.columns ?? key.columns.map(foldName);
  const positions = columns.flatMap((name, i) => (key.names.includes(name) ? [i] : []));
  const [position] = positions;
  if (position === undefined) {
    const list =
      insert.columns === null
        ? insertion(sourceAt, ` (${[...key.columns, key.name].map(quoted).join(', ')}) `)
        : insertion(tokens[source - 2]?.end ?? 0, `, ${quoted(key.name)}`);
    const values = rows.map((row, i) => insertion(row.at(-1)?.at(-1)?.end ?? 0, `, ${rowidOf(i)}`));
    return { sql: edited(sql, [list, ...values]), rowCount: rows.length, keyParameters: [] };
  }

  const parameters = numberParameters(tokens, parameterCount);
  if (positions.length > 1 || parameters === null) return null;
  const edits: Edit[] = [];
  const keyParameters: number[] = [];
  for (const [i, row] of rows.entries()) {
    const [value, more] = row[position] ?? [];
    if (value === undefined || more !== undefined) return null;
    const parameter = parameters.get(value);
    if (parameter !== undefined) keyParameters.push(parameter);
    else if (keywordOf(value) !== 'NULL') return null;
    edits.push({ at: value.at, end: value.end, text: `coalesce(${value.text}, ${rowidOf(i)})` });
  }
  return { sql: edited(sql, edits), rowCount: rows.length, keyParameters };
}

/** Returns true if the tokens may contain a SET clause that assigns to one of `columns`. */
function assignsTo(tokens: readonly Token[], columns: readonly string[]): boolean {
  const set = tokens.findIndex((token) => keywordOf(token) === 'SET');
  if (set < 0) return false;
  return tokens.some((token, i) => {
    if (i <= set || !columns.includes(foldName(token.text))) return false;
    return i === set + 1 || tokens[i - 1]?.text === ',' || tokens[i - 1]?.text === '(';
  });
}

function rowidOf(row: number): string {
  return `${ROWID_FUNCTION}() + ${row}`;
}

/** Numbers the parameters as SQLite does, but from 0. Returns null if SQLite found other parameters. */
function numberParameters(tokens: readonly Token[], expectedCount: number): Map<Token, number> | null {
  const indexes = new Map<Token, number>();
  const named = new Map<string, number>();
  let count = 0;
  for (const token of tokens) {
    if (token.kind !== 'parameter') continue;
    const isNumbered = token.text.startsWith('?') && token.text !== '?';
    const index = isNumbered ? Number(token.text.slice(1)) - 1 : (named.get(token.text) ?? count);
    if (token.text !== '?') named.set(token.text, index);
    indexes.set(token, index);
    count = Math.max(count, index + 1);
  }
  return count === expectedCount ? indexes : null;
}

function insertion(at: number, text: string): Edit {
  return { at, end: at, text };
}

/** Applies edits that are ordered by position. */
function edited(sql: string, edits: readonly Edit[]): string {
  let result = '';
  let from = 0;
  for (const { at, end, text } of edits) {
    result += sql.slice(from, at) + text;
    from = end;
  }
  return result + sql.slice(from);
}

/** Reads the statements that write rows. SQLite has accepted them, so this file checks no syntax. */
import { closingOf, isName, keywordOf, listAt, outsideParentheses, splitAtCommas } from './syntax.ts';
import type { Token } from './tokens.ts';

export type SqlTokens = readonly Token[];

export interface RowStatement {
  readonly verb: 'INSERT' | 'UPDATE' | 'DELETE';
  readonly table: string;
  /** The columns that an INSERT lists, or null for all. */
  readonly columns: readonly string[] | null;
  /** The query of an INSERT, without its ON CONFLICT clauses. */
  readonly query: SqlTokens;
  readonly assignments: readonly { readonly column: string; readonly value: SqlTokens }[];
  readonly where: SqlTokens;
  /** False if it has a clause that lets one row depend on others, such as WITH, FROM or LIMIT. */
  readonly isRowByRow: boolean;
  /** True if it skips, replaces or updates a row where a constraint would fail. */
  readonly resolvesConflicts: boolean;
}

/** `SELECT results FROM table WHERE where`. */
export interface SimpleSelect {
  readonly results: readonly SqlTokens[];
  readonly aliases: readonly string[];
  readonly schema: string | null;
  readonly table: string;
  readonly where: SqlTokens;
}

const VERBS = ['INSERT', 'REPLACE', 'UPDATE', 'DELETE'];
const NOT_SIMPLE = ['JOIN', 'GROUP', 'HAVING', 'WINDOW', 'OVER', 'LIMIT', 'UNION', 'INTERSECT', 'EXCEPT'];

/** Returns the index of the first of the keywords outside parentheses, or the number of tokens. */
export function clauseAt(tokens: SqlTokens, ...keywords: readonly string[]): number {
  const found = outsideParentheses(tokens).find(
    (token, at, outside) =>
      keywords.includes(keywordOf(token)) &&
      !(keywordOf(token) === 'FROM' && keywordOf(outside[at - 1]) === 'DISTINCT'),
  );
  return found === undefined ? tokens.length : tokens.indexOf(found);
}

/** Returns null for any other kind of statement. */
export function rowStatementOf(all: SqlTokens): RowStatement | null {
  const first = keywordOf(all[0]);
  const start = first === 'WITH' ? clauseAt(all, ...VERBS, 'SELECT') : 0;
  const word = keywordOf(all[start]);
  if (!VERBS.includes(word)) return null;
  const tokens = all.slice(start, clauseAt(all, 'RETURNING'));
  const conflict = keywordOf(tokens[1]) === 'OR' ? keywordOf(tokens[2]) : null;
  let at = (word === 'UPDATE' ? 1 : 2) + (conflict === null ? 0 : 2);
  if (keywordOf(tokens[at + 1]) === '.') at += 2;
  const table = tokens[at]?.text ?? '';
  const rest = tokens.slice(at + (keywordOf(tokens[at + 1]) === 'AS' ? 3 : 1));
  const resolvesConflicts = word === 'REPLACE' || conflict === 'IGNORE' || conflict === 'REPLACE';
  const empty = { table, resolvesConflicts, columns: null, query: [], assignments: [], where: [] };
  if (word === 'INSERT' || word === 'REPLACE') {
    const list = keywordOf(rest[0]) === '(' ? listAt(rest, 0) : null;
    const body = rest.slice(list?.next ?? 0);
    const upsert = body.findIndex(
      (one, i) => keywordOf(one) === 'ON' && keywordOf(body[i + 1]) === 'CONFLICT',
    );
    const listed = list?.items.map(([name]) => name?.text ?? '') ?? null;
    const columns = keywordOf(body[0]) === 'DEFAULT' ? [] : listed;
    const query = upsert < 0 ? body : body.slice(0, upsert);
    return {
      ...empty,
      verb: 'INSERT',
      columns,
      query,
      isRowByRow: start === 0,
      resolvesConflicts: resolvesConflicts || upsert >= 0,
    };
  }
  const whereAt = clauseAt(rest, 'WHERE');
  const where = rest.slice(whereAt + 1);
  const isRowByRow = start === 0 && clauseAt(rest, 'FROM', 'LIMIT') === rest.length;
  if (word === 'DELETE') return { ...empty, verb: 'DELETE', where, isRowByRow };
  const assignments = splitAtCommas(rest.slice(clauseAt(rest, 'SET') + 1, clauseAt(rest, 'FROM', 'WHERE')));
  return {
    ...{ ...empty, verb: 'UPDATE', where },
    assignments: assignments.flatMap(assignmentsIn),
    isRowByRow,
  };
}

/** Reads `a = 1` or `(a, b) = (1, 2)`. */
function assignmentsIn(item: SqlTokens): RowStatement['assignments'] {
  if (keywordOf(item[0]) !== '(') return [{ column: item[0]?.text ?? '', value: item.slice(2) }];
  const names = listAt(item, 0);
  const value = item.slice(names.next + 1);
  const values = hasSubquery(value) ? [] : listAt(value, 0).items;
  return names.items.map(([name], at) => ({ column: name?.text ?? '', value: values[at] ?? value }));
}

export function hasSubquery(tokens: SqlTokens): boolean {
  return tokens.some((token, at) => {
    const word = keywordOf(token);
    if (word === 'VALUES') return keywordOf(tokens[at - 1]) === '(';
    return (
      word === 'SELECT' || (word === 'WITH' && at > 0) || (word === 'IN' && keywordOf(tokens[at + 1]) !== '(')
    );
  });
}

/** Returns the query of a CREATE TABLE … AS statement, or null for any other statement. */
export function createdFrom(tokens: SqlTokens): SqlTokens | null {
  const at = clauseAt(tokens, 'AS');
  const isTable = keywordOf(tokens[0]) === 'CREATE' && tokens.slice(1, 3).map(keywordOf).includes('TABLE');
  return isTable && at < tokens.length ? tokens.slice(at + 1) : null;
}

/** Returns null unless the query reads one table, row by row. It ignores ORDER BY, which decides only rowids. */
export function simpleSelectOf(query: SqlTokens): SimpleSelect | null {
  const isSimple = keywordOf(query[1]) !== 'DISTINCT' && clauseAt(query, ...NOT_SIMPLE) === query.length;
  if (keywordOf(query[0]) !== 'SELECT' || !isSimple) return null;
  const tokens = query.slice(0, clauseAt(query, 'ORDER'));
  const [fromAt, whereAt] = [clauseAt(tokens, 'FROM'), clauseAt(tokens, 'WHERE')];
  const from = tokens.slice(fromAt + 1, whereAt);
  const [table, ...alias] = keywordOf(from[1]) === '.' ? from.slice(2) : from;
  if (!isName(table) || !alias.every(isName)) return null;
  const results = splitAtCommas(tokens.slice(keywordOf(tokens[1]) === 'ALL' ? 2 : 1, fromAt));
  return {
    results: results.map(withoutAlias),
    aliases: results.flatMap((item) => (withoutAlias(item) === item ? [] : (item.at(-1)?.text ?? []))),
    schema: keywordOf(from[1]) === '.' ? (from[0]?.text ?? null) : null,
    table: table.text,
    where: tokens.slice(whereAt + 1),
  };
}

/** Returns the expressions of each row of a VALUES query, or null for any other query. */
export function valuesOf(query: SqlTokens): readonly (readonly SqlTokens[])[] | null {
  if (keywordOf(query[0]) !== 'VALUES') return null;
  const rows = splitAtCommas(query.slice(1));
  return rows.every((row) => closingOf(row, 0) === row.length - 1)
    ? rows.map((row) => listAt(row, 0).items)
    : null;
}

/** After these words, a name is an operand. */
const BEFORE_OPERAND = /^(?:AND|OR|NOT|IS|IN|LIKE|GLOB|REGEXP|MATCH|ESCAPE|COLLATE|FROM)$/;
const ENDS_EXPRESSION = /^(?:END|NULL|ISNULL|NOTNULL)$/;

function withoutAlias(item: SqlTokens): SqlTokens {
  const [before, last] = [item.at(-2), item.at(-1)];
  if (before === undefined || !isName(last)) return item;
  if (keywordOf(before) === 'AS') return item.slice(0, -2);
  const isOperand = before.kind === 'symbol' ? before.text !== ')' : BEFORE_OPERAND.test(keywordOf(before));
  return isOperand || ENDS_EXPRESSION.test(keywordOf(last)) ? item : item.slice(0, -1);
}

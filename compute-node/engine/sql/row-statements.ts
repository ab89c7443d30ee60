/** Reads the statements that write rows. It checks no syntax, which is left to SQLite. */
import { isSameName } from './names.ts';
import { statementTokens } from './script.ts';
import { closingOf, isName, keywordOf, listAt, outsideParentheses, splitAtCommas } from './syntax.ts';
import { TokenReader } from './token-reader.ts';
import type { Token } from './tokens.ts';
import { VERBS_AFTER_WITH } from './words.ts';

export type SqlTokens = readonly Token[];

/** A statement up to the table that it writes. */
export interface WriteHead {
  /** REPLACE is an INSERT whose `conflictAction` is REPLACE. */
  readonly verb: 'INSERT' | 'UPDATE' | 'DELETE';
  /** The word after OR, or null. */
  readonly conflictAction: string | null;
  readonly hasWith: boolean;
  /** Null if the table's name has no schema. */
  readonly schema: string | null;
  readonly table: string;
  /** The index of the token after the table's name and its alias. */
  readonly next: number;
}

export interface RowStatement extends WriteHead {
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
  /** True for an INSERT with an ON CONFLICT clause. */
  readonly hasUpsert: boolean;
}

/** `SELECT results FROM table WHERE where`. */
export interface SimpleSelect {
  readonly results: readonly SqlTokens[];
  readonly aliases: readonly string[];
  readonly schema: string | null;
  readonly table: string;
  readonly where: SqlTokens;
}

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
export function writeHeadOf(tokens: SqlTokens): WriteHead | null {
  const reader = new TokenReader(tokens);
  const hasWith = reader.take('WITH');
  // A common table may be named `replace`, so the verb is the one that follows a parenthesis.
  if (hasWith) reader.until(() => reader.peek(-1) === ')' && VERBS_AFTER_WITH.has(reader.peek()));
  const word = reader.takeOneOf('INSERT', 'REPLACE', 'UPDATE', 'DELETE');
  if (word === null) return null;
  const action = reader.take('OR')
    ? reader.takeOneOf('ROLLBACK', 'ABORT', 'FAIL', 'IGNORE', 'REPLACE')
    : null;
  reader.takeOneOf('INTO', 'FROM');
  const { schema, name: table } = reader.qualifiedName() ?? { schema: null, name: '' };
  if (reader.take('AS')) reader.name();
  const place = { hasWith, schema, table, next: reader.at };
  if (word === 'REPLACE') return { verb: 'INSERT', conflictAction: word, ...place };
  return { verb: word, conflictAction: action, ...place };
}

/** Returns null for any other kind of statement. */
export function rowStatementOf(tokens: SqlTokens): RowStatement | null {
  const head = writeHeadOf(tokens);
  if (head === null) return null;
  const { verb, conflictAction, hasWith, next } = head;
  const rest = tokens.slice(next, clauseAt(tokens, 'RETURNING'));
  const resolvesConflicts = conflictAction === 'IGNORE' || conflictAction === 'REPLACE';
  const empty = {
    ...head,
    resolvesConflicts,
    hasUpsert: false,
    columns: null,
    query: [],
    assignments: [],
    where: [],
  };
  if (verb === 'INSERT') {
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
      columns,
      query,
      isRowByRow: !hasWith,
      resolvesConflicts: resolvesConflicts || upsert >= 0,
      hasUpsert: upsert >= 0,
    };
  }
  const whereAt = clauseAt(rest, 'WHERE');
  const where = rest.slice(whereAt + 1);
  const isRowByRow = !hasWith && clauseAt(rest, 'FROM', 'LIMIT') === rest.length;
  if (verb === 'DELETE') return { ...empty, where, isRowByRow };
  const assignments = splitAtCommas(rest.slice(clauseAt(rest, 'SET') + 1, clauseAt(rest, 'FROM', 'WHERE')));
  return { ...empty, where, assignments: assignments.flatMap(assignmentsIn), isRowByRow };
}

/** Reads the first statement of a text. */
export function rowStatementIn(sql: string): RowStatement | null {
  return rowStatementOf(statementTokens(sql));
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

/** Returns true if the tokens call a window function. A column may be named `over`. */
export function hasWindow(tokens: SqlTokens): boolean {
  return tokens.some((token, at) => keywordOf(token) === 'OVER' && keywordOf(tokens[at - 1]) === ')');
}

/** Returns the command that an INSERT gives FTS5 in the column that has the table's name, or null if it gives none. */
export function indexCommandOf({ verb, table, columns, query }: RowStatement): string | null {
  if (verb !== 'INSERT' || columns?.[0] === undefined || !isSameName(columns[0], table)) return null;
  return query[keywordOf(query[0]) === 'VALUES' ? 2 : 1]?.text ?? '';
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

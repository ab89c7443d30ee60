/**
 * A map is a `SELECT` over one table that computes each row of another table. This file checks by its text
 * that every result row depends on exactly one source row. Only a volatile result depends on more than that.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { Recipe } from '../../../../src/register/deployment.ts';
import { isName, keywordOf, namesIn, splitAtCommas, textOf } from '../../../engine/sql/syntax.ts';
import { type Token, tokensOf } from '../../../engine/sql/tokens.ts';
import { hasName } from './sql.ts';
import { callsIn } from '../../../engine/sql/calls.ts';
import { isVolatile, RANDOM_FUNCTIONS } from '../../diff/volatile.ts';

export interface ParsedMap {
  /** The name of the table that the map reads. */
  readonly source: string;
  /** The statement after its first word. */
  readonly afterSelect: string;
  /** The lower-case names of the functions that it calls, except those for random values. */
  readonly functions: readonly string[];
  readonly results: readonly MapResult[];
  /** The statement from the word FROM on. */
  readonly from: string;
  readonly hasFilter: boolean;
  /** If present, this computes the rows, and the other fields only outline it (recipe-runner.ts). */
  readonly recipe?: Recipe;
}

/** One item of the list after SELECT. */
export interface MapResult {
  readonly sql: string;
  /** The name of the result column, `*` for all columns, or null for an expression without a name. */
  readonly name: string | null;
  /** The column that is the whole expression, or null if the value is computed. */
  readonly copyOf: string | null;
  /** The names in the expression, which include those of the columns that it reads. */
  readonly mentions: readonly string[];
  /** True if the value is random or depends on the clock. */
  readonly isVolatile: boolean;
}

const ROW_BY_ROW =
  'A map computes each row from one row of one table: SELECT … FROM TABLE, with an optional WHERE. If no map can express the migration, run it with `tidemark migrate`.';
const FORBIDDEN: Readonly<Record<string, string>> = {
  JOIN: 'joins tables',
  SELECT: 'has a subquery',
  VALUES: 'has a subquery',
  GROUP: 'aggregates rows',
  HAVING: 'aggregates rows',
  UNION: 'combines queries',
  INTERSECT: 'combines queries',
  EXCEPT: 'combines queries',
  LIMIT: 'depends on the order of rows',
  ORDER: 'depends on the order of rows',
};

export class InvalidMap extends TidemarkError {
  constructor(table: string, reason: string, nextStep = ROW_BY_ROW) {
    super('UNSUPPORTED', `the map for table '${table}' ${reason}`, { nextStep });
  }
}

/** Throws InvalidMap. Whether its functions are deterministic is checked later (mapper.ts). */
export function parseMap(table: string, sql: string): ParsedMap {
  const refuse = (reason: string): never => {
    throw new InvalidMap(table, reason);
  };
  const tokens = [...tokensOf(sql)];
  while (tokens.at(-1)?.kind === 'semicolon') tokens.pop();
  const [first, ...rest] = tokens;
  if (first === undefined || keywordOf(first) !== 'SELECT') return refuse('does not begin with SELECT');
  if (keywordOf(rest[0]) === 'DISTINCT') refuse('aggregates rows');
  for (const [index, token] of rest.entries()) {
    const [word, next] = [keywordOf(token), keywordOf(rest[index + 1])];
    if (Object.hasOwn(FORBIDDEN, word)) refuse(FORBIDDEN[word] as string);
    if (token.kind === 'semicolon') refuse('has several statements');
    if (token.kind === 'parameter') refuse('has a parameter');
    if (word === 'IN' && next !== '(') refuse('reads another table');
    if (word === ')' && next === 'OVER') refuse('has a window function');
  }
  const from = rest.findIndex(
    (token, at) => keywordOf(token) === 'FROM' && keywordOf(rest[at - 1]) !== 'DISTINCT',
  );
  const where = rest.findIndex((token, at) => at > from && keywordOf(token) === 'WHERE');
  const [source, ...alias] = rest.slice(from + 1, where < 0 ? undefined : where);
  if (from < 0 || !isName(source)) return refuse('reads no table');
  if (alias.some((token) => keywordOf(token) === ',')) refuse('joins tables');
  if (alias.length > 2 || !alias.every(isName)) refuse('must name one table after FROM, without a schema');
  const columns = rest.slice(keywordOf(rest[0]) === 'ALL' ? 1 : 0, from);
  const results = splitAtCommas(columns).map((item) => resultOf(sql, item));
  const filter = where < 0 ? [] : rest.slice(where);
  // A WHERE clause can use the name of a result.
  if (isVolatile(filter) || results.some((one) => one.isVolatile && hasName(namesIn(filter), one.name ?? '')))
    refuse('is not deterministic: its WHERE clause depends on a random value or the time');
  return {
    source: source.text,
    afterSelect: sql.slice(columns[0]?.at, tokens.at(-1)?.end),
    functions: [...callsIn(tokens).functions.values()].filter((name) => !RANDOM_FUNCTIONS.includes(name)),
    results,
    from: sql.slice(rest[from]?.at, tokens.at(-1)?.end),
    hasFilter: where >= 0,
  };
}

function resultOf(sql: string, item: readonly Token[]): MapResult {
  const text = textOf(sql, item);
  const last = item.at(-1);
  if (keywordOf(last) === '*') return { sql: text, name: '*', copyOf: null, mentions: [], isVolatile: false };
  const isColumn = (token: Token | undefined): token is Token =>
    token?.kind === 'word' || token?.kind === 'quoted';
  const columnOf = (tokens: readonly Token[]): string | null => {
    const column = tokens.at(-1);
    const isAlone = tokens.length === 1 || (tokens.length === 3 && keywordOf(tokens[1]) === '.');
    return isAlone && isColumn(column) ? column.text : null;
  };
  const plain = columnOf(item);
  if (plain !== null)
    return { sql: text, name: plain, copyOf: plain, mentions: [plain], isVolatile: isVolatile(item) };
  // In `a - b`, the last name is not an alias.
  const isOperand = item.at(-2)?.kind === 'symbol' && keywordOf(item.at(-2)) !== ')';
  const name = item.length > 1 && isName(last) && !isOperand ? last.text : null;
  const expression = name === null ? item : item.slice(0, keywordOf(item.at(-2)) === 'AS' ? -2 : -1);
  const mentions = namesIn(expression);
  return { sql: text, name, copyOf: columnOf(expression), mentions, isVolatile: isVolatile(expression) };
}

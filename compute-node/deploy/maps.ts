/**
 * A map is a `SELECT` over one table that computes each row of another table. This file checks by its text
 * that every result row depends on exactly one source row, and on nothing else.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import { type Token, tokensOf } from '../engine/sql/tokens.ts';
import { keywordOf } from './sql.ts';

export interface ParsedMap {
  /** The name of the table that the map reads. */
  readonly source: string;
  /** The statement after its first word. */
  readonly afterSelect: string;
  /** The lower-case names of the functions that it calls. */
  readonly functions: readonly string[];
  /** The lower-case names of the result columns that are not simply a column of the same name. */
  readonly computed: readonly string[];
  readonly hasFilter: boolean;
}

const ROW_BY_ROW =
  'A map computes each row from one row of one table: SELECT … FROM TABLE, with an optional WHERE.';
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
  CURRENT_TIME: 'is not deterministic',
  CURRENT_DATE: 'is not deterministic',
  CURRENT_TIMESTAMP: 'is not deterministic',
};
/** The functions that read the clock unless they get a time, with the number of arguments that includes it. */
const TIME_ARGUMENTS: ReadonlyMap<string, number> = new Map([
  ...['date', 'time', 'datetime', 'julianday', 'unixepoch'].map((name) => [name, 1] as const),
  ['strftime', 2],
  ['timediff', 2],
]);
const CLOCK_WORDS = /^(?:now|localtime|utc)$/i;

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
  const tokens = tokensOf(sql).slice(0, -1);
  while (tokens.at(-1)?.kind === 'semicolon') tokens.pop();
  const [first, ...rest] = tokens;
  if (first === undefined || keywordOf(first) !== 'SELECT') return refuse('does not begin with SELECT');
  if (keywordOf(rest[0]) === 'DISTINCT') refuse('aggregates rows');
  const functions: string[] = [];
  for (const [index, token] of rest.entries()) {
    const [word, next] = [keywordOf(token), keywordOf(rest[index + 1])];
    // A hyphen between two words is a subtraction.
    for (const part of word.split('-')) if (Object.hasOwn(FORBIDDEN, part)) refuse(FORBIDDEN[part] as string);
    if (token.kind === 'semicolon') refuse('has several statements');
    if (token.kind === 'parameter') refuse('has a parameter');
    if (word === 'IN' && next !== '(') refuse('reads another table');
    if (word === ')' && next === 'OVER') refuse('has a window function');
    if (next !== '(' || !isName(token)) continue;
    const name = token.text.toLowerCase().split('-').at(-1) ?? '';
    functions.push(name);
    if (readsClock(name, rest.slice(index + 2)))
      refuse('is not deterministic: it reads the clock or the time zone');
  }
  const from = rest.findIndex(
    (token, at) => keywordOf(token) === 'FROM' && keywordOf(rest[at - 1]) !== 'DISTINCT',
  );
  const where = rest.findIndex((token, at) => at > from && keywordOf(token) === 'WHERE');
  const [source, ...alias] = rest.slice(from + 1, where < 0 ? undefined : where);
  if (from < 0 || source === undefined || !isName(source)) return refuse('reads no table');
  if (alias.some((token) => keywordOf(token) === ',')) refuse('joins tables');
  if (alias.length > 2 || !alias.every(isName)) refuse('must name one table after FROM, without a schema');
  const columns = rest.slice(keywordOf(rest[0]) === 'ALL' ? 1 : 0, from);
  return {
    source: source.text,
    afterSelect: sql.slice(columns[0]?.at, tokens.at(-1)?.end),
    functions,
    computed: splitAtCommas(columns).flatMap(computedName),
    hasFilter: where >= 0,
  };
}

function isName({ kind }: Token): boolean {
  return kind === 'word' || kind === 'quoted';
}

/** `tokens` begins after the call's opening parenthesis. */
function readsClock(name: string, tokens: readonly Token[]): boolean {
  const needed = TIME_ARGUMENTS.get(name);
  if (needed === undefined) return false;
  const args = splitAtCommas(tokens).filter((arg) => arg.length > 0);
  const isClockWord = (token: Token): boolean => token.kind === 'quoted' && CLOCK_WORDS.test(token.text);
  return (
    args.length < needed ||
    args.flat().some(isClockWord) ||
    /^subsec/i.test(args[needed - 1]?.[0]?.text ?? '')
  );
}

/** Splits a list at its own commas. It ends at a closing parenthesis that has no opening one. */
function splitAtCommas(tokens: readonly Token[]): readonly (readonly Token[])[] {
  const items: Token[][] = [[]];
  let depth = 0;
  for (const token of tokens) {
    const word = keywordOf(token);
    depth += Number(word === '(') - Number(word === ')');
    if (depth < 0) break;
    if (word === ',' && depth === 0) items.push([]);
    else items.at(-1)?.push(token);
  }
  return items;
}

/** Returns the name of a result column, unless it is `*`, `name` or `table.name`. */
function computedName(item: readonly Token[]): readonly string[] {
  const last = item.at(-1);
  const isPlain = item.length === 1 || (item.length === 3 && keywordOf(item[1]) === '.');
  return isPlain || last === undefined || !isName(last) ? [] : [last.text.toLowerCase()];
}

/** Builds the query for the plan of a statement that has no values, such as a pattern from `top_statements`. */
import type { SqlStatement } from '../../../compute-node/sql-client/sql-client.ts';
import { keywordOf } from '../../../compute-node/engine/sql/syntax.ts';
import { tokensOf } from '../../../compute-node/engine/sql/tokens.ts';
import { badRequest } from '../../../src/base/errors.ts';

/** SQLite refuses a statement with more parameters. */
const MAX_PARAMETERS = 32_766;
export const FILL_IN = 'Replace each "…" with the text that it stands for. A "?" can stand for each value.';

/** Every parameter is NULL. A shortened list gets two values, and the first after VALUES gets `extraValues` more. */
export function planQuery(pattern: string, extraValues = 0): SqlStatement {
  const sql = withWholeLists(pattern, extraValues);
  return { sql: `EXPLAIN QUERY PLAN ${sql}`, args: Array<null>(parameterCount(sql)).fill(null) };
}

export function hasShortenedList(pattern: string): boolean {
  return withWholeLists(pattern, 0) !== pattern;
}

/** Returns the number of values that a row lacks according to SQLite's error message, or 0. */
export function missingValues(message: string): number {
  const counts =
    /(?<values>\d+) values for (?<columns>\d+) columns/.exec(message) ??
    /has (?<columns>\d+) columns but (?<values>\d+) values/.exec(message);
  return counts === null ? 0 : Math.max(0, Number(counts.groups?.columns) - Number(counts.groups?.values));
}

function withWholeLists(pattern: string, extraValues: number): string {
  const tokens = tokensOf(pattern);
  let [sql, copiedTo, extra] = ['', 0, 0];
  for (const [at, token] of tokens.entries()) {
    if (keywordOf(token) === 'VALUES') extra = extraValues;
    if (token.kind !== 'word' || !token.text.endsWith('…')) continue;
    const item = token.text === '…' && keywordOf(tokens[at - 1]) === ',' ? tokens[at - 2] : undefined;
    // SQLite could read the mark of a cut as an alias, and would then plan another statement.
    if (item === undefined || (item.kind !== 'parameter' && keywordOf(item) !== ')'))
      throw badRequest('a part of the statement is missing', { nextStep: FILL_IN });
    sql += pattern.slice(copiedTo, item.end) + (item.kind === 'parameter' ? ', ?'.repeat(1 + extra) : '');
    [copiedTo, extra] = [token.end, 0];
  }
  return sql + pattern.slice(copiedTo);
}

/** Numbers the parameters as SQLite does: `?` and each new name follow the highest number so far. */
function parameterCount(sql: string): number {
  const names = new Set<string>();
  let count = 0;
  for (const { kind, text } of tokensOf(sql)) {
    if (kind !== 'parameter' || names.has(text)) continue;
    count = /^\?\d/.test(text) ? Math.max(count, Number(text.slice(1))) : count + 1;
    if (text !== '?') names.add(text);
  }
  return Math.min(count, MAX_PARAMETERS);
}

/** Reads the beginning of a statement, at a cost that does not depend on the rest of the text. */
import { keywordOf, nestingOf } from './syntax.ts';
import { type Token, tokenAt } from './tokens.ts';

export const VERBS_AFTER_WITH: ReadonlySet<string> = new Set([
  'SELECT',
  'VALUES',
  'INSERT',
  'REPLACE',
  'UPDATE',
  'DELETE',
]);

/** Returns the first token at or after the offset `from` that is not a semicolon. */
export function firstToken(sql: string, from = 0): Token {
  let token = tokenAt(sql, from);
  while (token.kind === 'semicolon') token = tokenAt(sql, token.end);
  return token;
}

/** Returns up to `count` leading words of a statement in upper case, stopping at one that cannot be a keyword. */
export function firstWords(sql: string, count: number): readonly string[] {
  const words: string[] = [];
  for (let token = firstToken(sql); token.kind === 'word'; token = tokenAt(sql, token.end)) {
    const word = keywordOf(token);
    if (word === '' || words.push(word) === count) break;
  }
  return words;
}

/** Returns the keyword that says what a statement does: `WITH old AS (…) DELETE …` is a DELETE. */
export function verbOf(sql: string): string {
  let token = firstToken(sql);
  if (keywordOf(token) !== 'WITH') return token.kind === 'word' ? keywordOf(token) : '';
  for (let depth = 0; token.kind !== 'end' && token.kind !== 'semicolon';) {
    const nesting = nestingOf(token);
    depth += nesting;
    token = tokenAt(sql, token.end);
    if (nesting < 0 && depth === 0 && VERBS_AFTER_WITH.has(keywordOf(token))) return keywordOf(token);
  }
  return 'WITH';
}

/** Returns the statement that EXPLAIN or EXPLAIN QUERY PLAN is about, or else `sql` itself. */
export function withoutExplain(sql: string): string {
  let token = firstToken(sql);
  if (keywordOf(token) !== 'EXPLAIN') return sql;
  do token = tokenAt(sql, token.end);
  while (keywordOf(token) === 'QUERY' || keywordOf(token) === 'PLAN');
  return sql.slice(token.at);
}

/** Returns true if `sql` has only whitespace, comments and semicolons. Any Unicode space may end it. */
export function isBlank(sql: string): boolean {
  return sql.slice(skipBlank(sql)).trim() === '';
}

/** Returns the length of the whitespace, comments and semicolons that `sql` starts with. */
export function skipBlank(sql: string): number {
  return firstToken(sql).at;
}

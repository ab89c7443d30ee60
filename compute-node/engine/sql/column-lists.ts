/** Shortens the column lists of a long SELECT, which ORMs spell out, so that a cut leaves its tables and conditions. */
import { keywordOf, nestingOf } from './syntax.ts';
import { type Token, tokensOf } from './tokens.ts';

/** Returns `sql` as it is if it has at most `maxCharacters`. Otherwise, each list keeps the columns that fit in a third of that. */
export function withShortColumnLists(sql: string, maxCharacters: number): string {
  if (sql.length <= maxCharacters) return sql;
  const tokens = tokensOf(sql);
  let [text, copiedTo] = ['', 0];
  for (const [at, token] of tokens.entries()) {
    if (token.at < copiedTo || keywordOf(token) !== 'SELECT') continue;
    const limit = token.end + maxCharacters / 3;
    const list = listAfter(tokens, at);
    if (list === null || list.from.at <= limit) continue;
    text += `${sql.slice(copiedTo, list.commas.findLast(({ end }) => end <= limit)?.end ?? token.end)} … `;
    copiedTo = list.from.at;
  }
  return text + sql.slice(copiedTo);
}

/** Returns the commas between the columns of the SELECT at `select`, and its FROM. Returns null if it has no FROM. */
function listAfter(
  tokens: readonly Token[],
  select: number,
): { readonly commas: readonly Token[]; readonly from: Token } | null {
  const commas: Token[] = [];
  for (let [at, depth] = [select + 1, 0]; at < tokens.length && depth >= 0; at += 1) {
    const token = tokens[at] as Token;
    depth += nestingOf(token);
    if (depth > 0) continue;
    const word = keywordOf(token);
    if (word === 'SELECT' || token.kind === 'semicolon') break;
    if (word === ',') commas.push(token);
    // In `a IS DISTINCT FROM b`, FROM is part of an expression.
    if (word === 'FROM' && keywordOf(tokens[at - 1]) !== 'DISTINCT') return { commas, from: token };
  }
  return null;
}

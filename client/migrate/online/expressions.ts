/** Rewrites the expressions of a migration so that they read the columns that a table had before it. */

import { KEYWORDS } from '../../../compute-node/engine/sql/keywords.ts';
import { quoted } from '../../../compute-node/engine/sql/names.ts';
import { keywordOf } from '../../../compute-node/engine/sql/syntax.ts';
import { tokensOf } from '../../../compute-node/engine/sql/tokens.ts';
import type { Tokens } from './row-statements.ts';

/** These words are never columns, unless they are quoted. */
const SYNTAX = /^(?:CASE|WHEN|THEN|ELSE|AND|OR|NOT|NULL|IS|IN|BETWEEN|AS|COLLATE|DISTINCT|FROM|ESCAPE)$/;

/**
 * Returns the expression on one line, with each column replaced and without the names of tables. `replacementOf`
 * returns undefined for a name that is no column.
 */
export function rewritten(
  sql: string,
  tokens: Tokens,
  replacementOf: (name: string) => string | undefined,
): string {
  let text = '';
  let openCases = 0;
  for (const [at, token] of tokens.entries()) {
    const [word, before, after] = [keywordOf(token), keywordOf(tokens[at - 1]), keywordOf(tokens[at + 1])];
    if (at > 0 && token.at > (tokens[at - 1]?.end ?? 0) && before !== '.') text += ' ';
    if (word === '.' || after === '.') continue;
    const endsCase = word === 'END' && openCases > 0 && before !== '.';
    openCases += Number(word === 'CASE') - Number(endsCase);
    const isSyntax =
      SYNTAX.test(word) || endsCase || after === '(' || before === 'AS' || before === 'COLLATE';
    const mayBeColumn = token.kind === 'word' || token.kind === 'quoted' || before === '.';
    const replacement = mayBeColumn && !isSyntax ? replacementOf(token.text) : undefined;
    if (replacement !== undefined) text += tokens.length === 1 ? replacement : asOperand(replacement);
    // SQLite reads an unknown name in double quotes as a text.
    else if (token.kind === 'quoted' && !isSyntax) text += literal(token.text);
    else text += sql.slice(token.at, token.end);
  }
  return text;
}

export function asOperand(sql: string): string {
  return tokensOf(sql).length === 1 ? sql : `(${sql})`;
}

export function literal(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

/** Quotes a name only if SQL requires it. */
export function sqlName(name: string): string {
  return /^[A-Za-z_]\w*$/.test(name) && !KEYWORDS.has(name.toUpperCase()) ? name : quoted(name);
}

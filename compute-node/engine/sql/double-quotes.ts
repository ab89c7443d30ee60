/** SQLite reads a double-quoted word as a string if no column has that name. It never does so with backticks. */
import { type Token, tokensOf } from './tokens.ts';

const TEST =
  /^\s*(?:IS\s*(?:NOT\s+)?NULL|NOT\s*NULL|(?:[<>!=]+|(?:NOT\s+)?(?:IN\s*\(|LIKE|GLOB|BETWEEN))\s*(?:-?\d|'|TRUE\b|FALSE\b))/i;

export function doubleQuotedIn(sql: string): readonly Token[] {
  return tokensOf(sql).filter(({ kind, at }) => kind === 'quoted' && sql[at] === '"');
}

/** Returns a statement that SQLite prepares only if each of the words, which are in order, is a name. */
export function withStrictNames(sql: string, words: readonly Token[]): string {
  const parts = words.map(
    ({ text, at }, index) => `${sql.slice(words[index - 1]?.end ?? 0, at)}\`${text.replaceAll('`', '``')}\``,
  );
  return parts.join('') + sql.slice(words.at(-1)?.end ?? 0);
}

/** Returns true if the word alone is compared with NULL or a literal, which makes sense only for a column. */
export function isComparedWithConstant(sql: string, { at, end }: Token): boolean {
  return TEST.test(sql.slice(end)) && !sql.slice(0, at).trimEnd().endsWith('||');
}

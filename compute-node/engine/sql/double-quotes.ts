/** SQLite may read a double-quoted word as text if no column has that name. It never does so with backticks. */
import { tokensOf } from './tokens.ts';

/** Returns a statement that SQLite prepares only if each double-quoted word is a name. Returns null if there is none. */
export function withStrictNames(sql: string): string | null {
  const words = tokensOf(sql).filter(({ kind, at }) => kind === 'quoted' && sql[at] === '"');
  const parts = words.map(
    ({ text, at }, index) => `${sql.slice(words[index - 1]?.end ?? 0, at)}\`${text.replaceAll('`', '``')}\``,
  );
  return words.length === 0 ? null : parts.join('') + sql.slice(words.at(-1)?.end);
}

const HELPER = '"tidemark: quotes"';
/** Before it renames any column, SQLite rewrites all double-quoted text of the schema with single quotes. */
export const TO_SINGLE_QUOTES = `CREATE TABLE main.${HELPER} (a); ALTER TABLE main.${HELPER} RENAME a TO b; DROP TABLE main.${HELPER}`;

/** Reads `PRAGMA [schema.]name [= argument]`, and finds the uses of a PRAGMA's table. */
import { foldName } from './names.ts';
import { statementTokens } from './script.ts';
import { namesOf } from './syntax.ts';
import { TokenReader } from './token-reader.ts';
import { firstWords } from './words.ts';

/** All parts are in lower case, and without quotes. */
export interface PragmaStatement {
  readonly schema: string | null;
  readonly name: string;
  /** With its sign, or null if nothing follows the name. */
  readonly argument: string | null;
}

/** Reads the first statement of `sql`. Returns null for any other kind, after reading only its first word. */
export function pragmaOf(sql: string): PragmaStatement | null {
  if (firstWords(sql, 1)[0] !== 'PRAGMA') return null;
  const reader = new TokenReader(statementTokens(sql), 1);
  const { schema, name } = reader.qualifiedName() ?? { schema: null, name: '' };
  const pragma = { schema: schema && foldName(schema), name: foldName(name) };
  if (reader.isAtEnd) return { ...pragma, argument: null };
  reader.takeOneOf('=', '==');
  const tokens = reader.group() ?? reader.rest();
  return { ...pragma, argument: foldName(tokens.map(({ text }) => text).join('')) };
}

/** Returns true if the statement is one of these PRAGMAs, or names the table of one. */
export function usesPragma(sql: string, names: readonly string[]): boolean {
  const pragma = pragmaOf(sql);
  if (pragma !== null) return names.includes(pragma.name);
  return namesOf(sql).some((used) => names.some((name) => foldName(used) === `pragma_${name}`));
}

/** Minimal inspection of SQL text before SQLite parses it. */

const SPACE_OR_COMMENT = /(?:[\s;]+|--[^\n]*(?:\n|$)|\/\*[\s\S]*?(?:\*\/|$))*/y;
const WORD = /[A-Za-z]+/y;

/** Returns up to `count` leading words of a statement in upper case, stopping at any other token. */
export function firstWords(sql: string, count: number): readonly string[] {
  const words: string[] = [];
  let at = 0;
  while (words.length < count && !(words.length > 0 && /^\s*;/.test(sql.slice(at, at + 16)))) {
    SPACE_OR_COMMENT.lastIndex = at;
    SPACE_OR_COMMENT.exec(sql);
    WORD.lastIndex = SPACE_OR_COMMENT.lastIndex;
    const word = WORD.exec(sql);
    if (word === null) break;
    words.push(word[0].toUpperCase());
    at = WORD.lastIndex;
  }
  return words;
}

/** Returns true if `sql` has only whitespace, comments and semicolons. */
export function isBlank(sql: string): boolean {
  return skipBlank(sql) === sql.length;
}

/** Returns the length of the whitespace, comments and semicolons that `sql` starts with. */
export function skipBlank(sql: string): number {
  SPACE_OR_COMMENT.lastIndex = 0;
  SPACE_OR_COMMENT.exec(sql);
  return SPACE_OR_COMMENT.lastIndex;
}

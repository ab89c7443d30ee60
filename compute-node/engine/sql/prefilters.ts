/**
 * Searches that spare most texts the lexer, on paths that every request takes.
 *
 * Invariant: each is true for every text that has what it looks for, because no comment or quote can stand inside a
 * keyword. It may also be true for other texts, so a caller lets a reader or SQLite decide after it.
 */

const PRAGMA = /\bpragma\b/i;
const PRAGMA_OR_TEMP = /\b(?:pragma|temp|temporary)\b/i;
const BEGINNING = /\b(?:begin|savepoint)\b/i;
const WRITING = /\b(?:insert|replace|update|delete)\b/i;

export function mayHavePragma(text: string): boolean {
  return PRAGMA.test(text);
}

/** Returns false only if the text sets nothing and creates nothing temporary. */
export function mayHavePragmaOrTemp(text: string): boolean {
  return PRAGMA_OR_TEMP.test(text);
}

export function mayBeginTransaction(text: string): boolean {
  return BEGINNING.test(text);
}

export function mayWriteRows(text: string): boolean {
  return WRITING.test(text);
}

/**
 * Recognizes the statements that begin or end a transaction or a savepoint. It follows SQLite's grammar,
 * because a statement that SQLite rejects leaves the transaction as it is.
 */
import { foldName } from './names.ts';
import { isName } from './syntax.ts';
import { type Token, tokenAt } from './tokens.ts';
import { firstToken } from './words.ts';

export type TransactionEffect =
  | 'begin'
  | 'commit'
  | 'rollback'
  | 'savepoint'
  | 'release'
  /** ROLLBACK TO, which leaves the transaction open. */
  | 'rollback-to'
  | 'other';

export interface TransactionStatement {
  readonly effect: TransactionEffect;
  /** The name of the savepoint or of the transaction, in lower case. */
  readonly name: string | null;
  /** The mode of a BEGIN. */
  readonly mode: string | null;
  /** True if no other statement follows in the text. */
  readonly isAlone: boolean;
}

const OTHER: TransactionStatement = { effect: 'other', name: null, mode: null, isAlone: false };
const VERB = /^(?:begin|commit|end|rollback|savepoint|release)$/i;
const MODES = ['deferred', 'immediate', 'exclusive', 'concurrent'];
/** Every step of a batch is classified, so the most common ones are not parsed, or only once. */
export const DATA_VERB = /^(?:select|insert|update|delete)/i;
const MAX_KEPT_CHARS = 32;
const MAX_KEPT = 64;
const kept = new Map<string, TransactionStatement>();
const ENDING_WORD = /\b(?:COMMIT|END|RELEASE|ROLLBACK)\b/i;

/** Classifies the first statement of `sql`. */
export function transactionStatementOf(sql: string): TransactionStatement {
  if (DATA_VERB.test(sql)) return OTHER;
  if (sql.length > MAX_KEPT_CHARS) return parse(sql);
  if (kept.size >= MAX_KEPT) kept.clear();
  const statement = kept.get(sql) ?? parse(sql);
  kept.set(sql, statement);
  return statement;
}

function parse(sql: string): TransactionStatement {
  const first = firstToken(sql);
  if (!VERB.test(first.text)) return OTHER;
  const reader = new Reader(sql, first);
  const statement = readStatement(reader);
  if (statement === null || !(reader.skipSemicolons() || reader.isAtEnd)) return OTHER;
  return { name: null, mode: null, ...statement, isAlone: reader.isAtEnd };
}

export function transactionEffect(sql: string): TransactionEffect {
  return transactionStatementOf(sql).effect;
}

/** Returns true for COMMIT and ROLLBACK, which end a transaction however it began. */
export function endsTransaction(sql: string): boolean {
  const effect = transactionEffect(sql);
  return effect === 'commit' || effect === 'rollback';
}

/** Returns false only if no statement of the script can end a transaction. It does not parse the script. */
export function mayEndTransaction(script: string): boolean {
  return ENDING_WORD.test(script);
}

/** Returns true if a transaction is open after the statements, which start outside one. */
export function isOpenAfter(statements: readonly string[]): boolean {
  /** The names of the open savepoints. A null stands for BEGIN. */
  const open: (string | null)[] = [];
  for (const sql of statements) {
    const { effect, name } = transactionStatementOf(sql);
    const position = open.lastIndexOf(name);
    if (effect === 'begin' && open.length === 0) open.push(null);
    else if (effect === 'savepoint') open.push(name);
    else if (effect === 'commit' || effect === 'rollback') open.length = 0;
    else if (effect === 'release' && position >= 0) open.length = position;
    else if (effect === 'rollback-to' && position >= 0) open.length = position + 1;
  }
  return open.length > 0;
}

function readStatement(
  reader: Reader,
): { effect: TransactionEffect; name?: string | null; mode?: string } | null {
  const named = (effect: TransactionEffect) => {
    if (effect !== 'savepoint') reader.take('savepoint');
    const name = reader.name();
    return name === null ? null : { effect, name };
  };
  if (reader.take('savepoint')) return named('savepoint');
  if (reader.take('release')) return named('release');
  const verb = ['begin', 'commit', 'end', 'rollback'].find((word) => reader.take(word));
  if (verb === undefined) return null;
  const mode = verb === 'begin' ? (MODES.find((word) => reader.take(word)) ?? 'deferred') : null;
  const name = reader.take('transaction') ? reader.name() : null;
  if (mode !== null) return { effect: 'begin', name, mode };
  if (verb !== 'rollback') return { effect: 'commit', name };
  return reader.take('to') ? named('rollback-to') : { effect: 'rollback', name };
}

/** Reads tokens on demand, so that the length of the text does not matter. */
class Reader {
  readonly #sql: string;
  #next: Token;

  constructor(sql: string, first: Token) {
    this.#sql = sql;
    this.#next = first;
  }

  /** SQLite stops at a NUL. */
  get isAtEnd(): boolean {
    return (this.#sql[this.#next.at] ?? '\0') === '\0';
  }

  /** Returns true if there was a semicolon. */
  skipSemicolons(): boolean {
    if (this.#next.kind !== 'semicolon') return false;
    this.#next = firstToken(this.#sql, this.#next.end);
    return true;
  }

  take(keyword: string): boolean {
    if (!this.#isAt(keyword)) return false;
    this.#next = tokenAt(this.#sql, this.#next.end);
    return true;
  }

  name(): string | null {
    const token = this.#next;
    if (!isName(token) || this.#isAt('to')) return null;
    this.#next = tokenAt(this.#sql, token.end);
    return foldName(token.text);
  }

  #isAt(keyword: string): boolean {
    const { kind, text } = this.#next;
    return kind === 'word' && text.length === keyword.length && foldName(text) === keyword;
  }
}

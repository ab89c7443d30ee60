/** Classifies statements by their first words. */
import { foldName } from './names.ts';
import { pragmaOf, usesPragma } from './pragma-statement.ts';
import { statementsIn, statementTokens } from './script.ts';
import { keywordOf, textsOf } from './syntax.ts';
import { type Token, tokensOf } from './tokens.ts';
import { transactionStatementOf } from './transaction-statement.ts';
import { firstWords, verbOf } from './words.ts';

/** Returns true if `sql` looks like a read. A WITH may still end in a write, which SQLite detects later. */
export function looksLikeRead(sql: string): boolean {
  const [first] = firstWords(sql, 1);
  return first === 'SELECT' || first === 'VALUES' || first === 'WITH';
}

/** Returns true for a SELECT or VALUES, also after a WITH clause, which this function reads to its end. */
export function isQuery(sql: string): boolean {
  const verb = verbOf(sql);
  return verb === 'SELECT' || verb === 'VALUES';
}

/** Returns true for an UPDATE or a DELETE, which reads each row that it changes. */
export function changesExistingRows(sql: string): boolean {
  const verb = verbOf(sql);
  return verb === 'UPDATE' || verb === 'DELETE';
}

const WRITE_COUNTS: readonly string[] = ['last_insert_rowid', 'changes', 'total_changes'];
/** Every call matches this: the name may be quoted, and a comment may precede its parenthesis. */
const MAY_CALL_COUNT = /\b(?:last_insert_rowid|changes|total_changes)["`\]]?\s*(?:\(|--|\/\*)/i;
/** These functions take no arguments, which SQLite also lets a call write as `(*)` or `(ALL)`. */
const NO_ARGUMENTS: readonly string[] = [')', '*', 'ALL', 'DISTINCT'];

/** Returns true if `sql` calls last_insert_rowid(), changes() or total_changes(). */
export function mayReadWriteCounts(sql: string): boolean {
  if (!MAY_CALL_COUNT.test(sql)) return false;
  // A script may be a whole dump, so only one statement's tokens are kept at a time.
  return statementsIn(sql).some(
    (one) => MAY_CALL_COUNT.test(one.sql) && writeCountsIn(tokensOf(one.sql)).length > 0,
  );
}

/** Returns those that a statement reads from earlier ones. The RETURNING of an insert sees the statement's own row. */
export function earlierCountsIn(sql: string): readonly string[] {
  if (!MAY_CALL_COUNT.test(sql)) return [];
  const tokens = statementTokens(sql);
  const inserts = ['INSERT', 'REPLACE'].includes(verbOf(sql));
  const returning = inserts ? tokens.findIndex((token) => keywordOf(token) === 'RETURNING') : -1;
  return writeCountsIn(returning === -1 ? tokens : tokens.slice(0, returning));
}

/** Returns those of the three functions that the tokens call. A table may be named `changes` too. */
function writeCountsIn(tokens: readonly Token[]): readonly string[] {
  return tokens
    .filter((_, at) => keywordOf(tokens[at + 1]) === '(' && NO_ARGUMENTS.includes(keywordOf(tokens[at + 2])))
    .map(({ text }) => foldName(text))
    .filter((name) => WRITE_COUNTS.includes(name));
}

/** The results of these tables depend on the connection's history or settings. */
const OWN_STATE = /\bpragma_|\bsqlite_(?:temp|stmt)/i;

/** Returns true if `sql` may name such a table. SQLite accepts a string there too. */
export function mayReadOwnState(sql: string): boolean {
  return OWN_STATE.test(sql) && textsOf(sql).some((text) => text.search(OWN_STATE) === 0);
}

/** Reads the argument of a PRAGMA that takes a boolean. SQLite reads every other value as false. */
export function isTrue(argument: string): boolean {
  return /^(?:on|yes|true|0*[1-9].*|0x0*[1-9a-f].*)$/i.test(argument);
}

/** Returns true if the text is only `PRAGMA [schema.]name`, without an argument. `name` is in lower case. */
export function isPragmaQuery(sql: string, name: string): boolean {
  const pragma = pragmaOf(sql);
  return pragma?.name === name && pragma.argument === null && [...statementsIn(sql)].length === 1;
}

/** Returns true for `PRAGMA optimize` and for a use of its table. SQLite decides only as they run whether they write. */
export function mayAnalyze(sql: string): boolean {
  return /optimize/i.test(sql) && usesPragma(sql, ['optimize']);
}

export const INTEGRITY_PRAGMAS: readonly string[] = ['integrity_check', 'quick_check'];

/** Returns true for those PRAGMAs and their tables, and for a few other texts. Use it only where that does no harm. */
export function mayCheckIntegrity(sql: string): boolean {
  return /_check/i.test(sql) && /pragma/i.test(sql);
}

/** Returns true if `sql` only begins or ends a transaction, without reading anything. */
export function isTransactionKeyword(sql: string): boolean {
  const { effect, mode, isAlone } = transactionStatementOf(sql);
  return isAlone && (effect === 'commit' || effect === 'rollback' || mode === 'deferred');
}

/** A statement's category, which determines its effect on the transaction and what is counted for it. */
export type StatementKind =
  | 'begin'
  | 'begin-readonly'
  | 'commit'
  | 'rollback'
  | 'dml'
  | 'pragma'
  | 'vacuum'
  /** The statement may change the schema. Whether it does can differ from one run to the next. */
  | 'schema'
  | 'other';

export function kindOf(sql: string): StatementKind {
  const { effect, mode, name } = transactionStatementOf(sql);
  // libSQL's clients send BEGIN TRANSACTION READONLY. SQLite parses READONLY as the transaction's name.
  if (effect === 'begin') return mode === 'deferred' && name === 'readonly' ? 'begin-readonly' : 'begin';
  if (effect === 'commit' || effect === 'rollback') return effect;
  switch (firstWords(sql, 1)[0]) {
    case 'INSERT':
    case 'REPLACE':
    case 'UPDATE':
    case 'DELETE':
    case 'WITH':
      return 'dml';
    case 'PRAGMA':
      return 'pragma';
    case 'VACUUM':
      return 'vacuum';
    case 'CREATE':
    case 'DROP':
    case 'ALTER':
    case 'REINDEX':
    case 'ANALYZE':
      return 'schema';
    default:
      return 'other';
  }
}

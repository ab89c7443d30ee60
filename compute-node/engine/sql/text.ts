/** Classifies statements by their first words. */
import { isSameName } from './names.ts';
import { keywordOf, namesIn } from './syntax.ts';
import { tokensOf } from './tokens.ts';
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

/** The name of such a function may be quoted, and a comment may precede its parenthesis. */
const COUNT_CALL = /\b(?:last_insert_rowid|changes|total_changes)["`\]]?\s*(?:\(|--|\/\*)/i;

/** Returns false only if `sql` calls none of last_insert_rowid(), changes() and total_changes(). */
export function mayReadWriteCounts(sql: string): boolean {
  return COUNT_CALL.test(sql);
}

/** Reads the argument of a PRAGMA that takes a boolean. SQLite reads every other value as false. */
export function isTrue(argument: string): boolean {
  return /^(?:on|yes|true|0*[1-9].*|0x0*[1-9a-f].*)$/i.test(argument);
}

/** Returns true for `PRAGMA [schema.]name` without an argument. */
export function isPragmaQuery(sql: string, name: string): boolean {
  const tokens = tokensOf(sql).filter(({ kind }) => kind !== 'semicolon');
  const length = keywordOf(tokens[2]) === '.' ? 4 : 2;
  return (
    tokens.length === length &&
    keywordOf(tokens[0]) === 'PRAGMA' &&
    isSameName(tokens.at(-1)?.text ?? '', name)
  );
}

/** Returns true for `PRAGMA optimize` and for a use of its table. SQLite decides only as they run whether they write. */
export function mayAnalyze(sql: string): boolean {
  if (!/optimize/i.test(sql)) return false;
  const tokens = tokensOf(sql).filter(({ kind }) => kind !== 'semicolon');
  if (keywordOf(tokens[0]) !== 'PRAGMA')
    return namesIn(tokens).some((name) => isSameName(name, 'pragma_optimize'));
  return isSameName(tokens[keywordOf(tokens[2]) === '.' ? 3 : 1]?.text ?? '', 'optimize');
}

/** Returns true for `PRAGMA integrity_check`, `quick_check` and their tables, and for a few other texts. */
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

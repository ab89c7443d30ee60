/** What a statement is, as far as its first words tell. */
import { firstWords } from '../sql-words.ts';

/** It reads and no more, but for a WITH that ends in a write: SQLite tells that apart. */
export function looksLikeRead(sql: string): boolean {
  const [first] = firstWords(sql, 1);
  return first === 'SELECT' || first === 'VALUES' || first === 'WITH';
}

/** An UPDATE or a DELETE, which reads each row that it changes. */
export function changesExistingRows(sql: string): boolean {
  const [first] = firstWords(sql, 1);
  return first === 'UPDATE' || first === 'DELETE';
}

const TRANSACTION_WORDS =
  /^[\s;]*(?:BEGIN(?:\s+DEFERRED)?(?:\s+TRANSACTION)?(?:\s+READONLY)?|(?:COMMIT|END|ROLLBACK)(?:\s+TRANSACTION)?)[\s;]*$/i;

/** Begins or ends a transaction, and reads nothing by itself. */
export function isTransactionWord(sql: string): boolean {
  return TRANSACTION_WORDS.test(sql);
}

/** What a statement does to the transaction it runs in, and what is counted for it. */
export type StatementKind =
  | 'begin'
  | 'begin-readonly'
  | 'commit'
  | 'rollback'
  | 'dml'
  | 'pragma'
  | 'vacuum'
  /** Changes the schema, or finds that it need not: which, may change from one time to the next. */
  | 'schema'
  | 'other';

export function kindOf(sql: string): StatementKind {
  const [first, second, third] = firstWords(sql, 3);
  switch (first) {
    case 'BEGIN':
      // libSQL's clients say it so; SQLite takes the word for the transaction's name.
      return second === 'READONLY' || (second === 'TRANSACTION' && third === 'READONLY')
        ? 'begin-readonly'
        : 'begin';
    case 'COMMIT':
    case 'END':
      return 'commit';
    case 'ROLLBACK':
      return second === 'TO' || (second === 'TRANSACTION' && third === 'TO') ? 'other' : 'rollback';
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

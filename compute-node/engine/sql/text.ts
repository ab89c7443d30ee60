/** Classifies statements by their first words. */
import { tokensOf } from './tokens.ts';
import { firstWords, skipBlank } from './words.ts';

/** Returns true if `sql` looks like a read. A WITH may still end in a write, which SQLite detects later. */
export function looksLikeRead(sql: string): boolean {
  const [first] = firstWords(sql, 1);
  return first === 'SELECT' || first === 'VALUES' || first === 'WITH';
}

/** Returns true for an UPDATE or a DELETE, which reads each row that it changes. */
export function changesExistingRows(sql: string): boolean {
  const [first] = firstWords(sql, 1);
  return first === 'UPDATE' || first === 'DELETE';
}

const TRANSACTION_WORDS =
  /^[\s;]*(?:BEGIN(?:\s+DEFERRED)?(?:\s+TRANSACTION)?(?:\s+READONLY)?|(?:COMMIT|END|ROLLBACK)(?:\s+TRANSACTION)?)[\s;]*$/i;

/** Returns true if `sql` only begins or ends a transaction, without reading anything. */
export function isTransactionKeyword(sql: string): boolean {
  return TRANSACTION_WORDS.test(sql);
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
  const [first, second, third] = firstWords(sql, 3);
  switch (first) {
    case 'BEGIN':
      // libSQL's clients send this form. SQLite parses READONLY as the transaction's name.
      return second === 'READONLY' || (second === 'TRANSACTION' && third === 'READONLY')
        ? 'begin-readonly'
        : 'begin';
    case 'COMMIT':
    case 'END':
      return 'commit';
    case 'ROLLBACK':
      return second === 'TO' || (second === 'TRANSACTION' && hasWordTo(sql)) ? 'other' : 'rollback';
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

/** In ROLLBACK TRANSACTION [name] TO savepoint, the transaction's name may precede TO. */
function hasWordTo(sql: string): boolean {
  const tokens = tokensOf(sql.slice(skipBlank(sql)), true);
  return tokens.some(({ kind, text }) => kind === 'word' && text.toUpperCase() === 'TO');
}

/** Decides which transactions begin without the writer lock, and when they must take it. */
import type { Statement } from '../../engine/api.ts';
import { kindOf, mayAnalyze } from '../../engine/sql/text.ts';
import { transactionStatementOf } from '../../engine/sql/transaction-statement.ts';
import type { SqlHandle } from '../../engine/worker/handle/sql-handle.ts';
import type { PreparedStatement } from '../../engine/worker/sqlite/statement.ts';
import type { Transcript } from '../../engine/worker/replay/transcript.ts';

/** Returns true if a BEGIN asks for a concurrent transaction, by its own words or by the volume's setting. */
export function asksForConcurrent(begin: PreparedStatement, isDefault: boolean, isScript: boolean): boolean {
  if (begin.isConcurrentBegin) return true;
  // Merges and restores begin their transactions with scripts, and rely on the lock.
  return isDefault && !isScript && transactionStatementOf(begin.sql).mode === 'immediate';
}

/** Returns true if a concurrent transaction must become an ordinary one before `request` is prepared. */
export function needsLockFor(request: Statement, transcript: Transcript, handle: SqlHandle): boolean {
  switch (kindOf(request.sql)) {
    case 'rollback':
      return false;
    case 'commit':
      // A transaction that has only read is serializable at its snapshot.
      return handle.isWriting;
    // These can change the connection's state in ways that a rollback does not undo.
    case 'pragma':
    case 'schema':
    case 'vacuum':
      return true;
    default:
      return mayAnalyze(request.sql) || !transcript.hasRoomFor(request);
  }
}

/** Scripts are not recorded, so one needs the lock unless its first statement ends the transaction. */
export function needsLockForScript(sql: string, handle: SqlHandle): boolean {
  const kind = kindOf(sql);
  return kind === 'commit' ? handle.isWriting : kind !== 'rollback';
}

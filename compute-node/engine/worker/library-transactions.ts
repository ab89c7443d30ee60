/**
 * Recognizes transactions that a client library manages. Such a library sends every statement on the
 * assumption that the transaction is still open, so after `RAISE(ROLLBACK)` or `OR ROLLBACK` the statements
 * that follow must be refused. After a plain BEGIN they run in autocommit mode, as in SQLite.
 */
import type { Step } from '../api.ts';
import { isQuery, kindOf } from '../sql/text.ts';
import { transactionStatementOf } from '../sql/transaction-statement.ts';

/** The statements that libSQL's clients send alone when a transaction starts with `executeMultiple`. */
const LONE_BEGINS: ReadonlySet<string> = new Set(['BEGIN IMMEDIATE', 'BEGIN DEFERRED', 'BEGIN CONCURRENT']);

/** Returns true if the step is a BEGIN and the next step is conditional. */
export function beginsForLibrary(steps: readonly Step[], index: number): boolean {
  return steps[index + 1]?.condition != null && kindOf(steps[index]?.statement.sql ?? '') === 'begin';
}

/** Returns true if the batch looks like a library's BEGIN. It counts as one only if a script follows. */
export function isLoneBegin(steps: readonly Step[]): boolean {
  const statement = steps.length === 1 ? steps[0]?.statement : undefined;
  return statement !== undefined && !statement.wantRows && LONE_BEGINS.has(statement.sql);
}

/** Returns true if the statement writes, or begins a transaction that is meant to. */
export function leadsToWrite(sql: string): boolean {
  const kind = kindOf(sql);
  if (kind === 'begin') return transactionStatementOf(sql).mode !== 'deferred';
  return kind === 'schema' || kind === 'vacuum' || (kind === 'dml' && !isQuery(sql));
}

/** Returns true if a later step of the batch ends the transaction, so no other request belongs to it. */
export function endsLater(steps: readonly Step[], index: number): boolean {
  for (let i = index + 1; i < steps.length; i += 1) {
    const { statement, condition } = steps[i] as Step;
    const kind = kindOf(statement.sql);
    if (kind === 'commit' || (kind === 'rollback' && condition === null)) return true;
  }
  return false;
}

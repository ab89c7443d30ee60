/**
 * Judges a request that the proxy repeats, because the node that had it is gone. The first attempt may have committed,
 * and may still do so.
 *
 * Invariants
 * 1. A repetition runs with the role `read`, so the engine refuses any write.
 * 2. Its result counts only if every statement has succeeded. A failure or a skipped step may be the effect of the
 *    first attempt's own commit, as when a table that it has dropped is missing.
 * 3. Otherwise the outcome is unknown, unless the request belongs to a transaction that it could not have committed.
 */
import type { Repetition } from '../../src/access/proxy-protocol.ts';
import type { BatchEvent, Step } from '../engine/api.ts';
import { mayCommit } from '../engine/classify-batch.ts';
import { outcomeLostWithNode } from '../engine/outcome.ts';
import { transactionEffect } from '../engine/sql/transaction-statement.ts';
import { verbOf } from '../engine/sql/words.ts';
import { reportError, SessionError } from './errors.ts';
import { leavesTransactionOpen, type RequestText, statementsOf } from './transaction-effect.ts';

/** Returns true if the event shows that the first attempt may have done more (invariant 2). */
export function spoilsRepetition(event: BatchEvent, steps: readonly Step[]): boolean {
  if (event.kind !== 'step-skipped') return event.kind === 'step-error';
  return transactionEffect(steps[event.step]?.statement.sql ?? '') !== 'rollback';
}

/** The role `read` allows such a statement if it has nothing to do, as with IF EXISTS. A late first attempt may find work. */
export function maintainsSchema(request: RequestText): boolean {
  return statementsOf(request).some((sql) =>
    /^(?:CREATE|DROP|ALTER|REINDEX|ANALYZE|VACUUM)$/.test(verbOf(sql)),
  );
}

/** Returns the error for a repetition whose result does not count (invariant 3). */
export function failedRepetition(
  request: RequestText,
  repetition: Repetition,
  wasInTransaction: boolean,
): Error {
  const batch =
    typeof request === 'string'
      ? ({ kind: 'script', sql: request } as const)
      : ({ kind: 'steps', steps: request } as const);
  const isOfTransaction = wasInTransaction || leavesTransactionOpen(request, false);
  return repetition === 'alone' && isOfTransaction && !mayCommit(batch, !wasInTransaction)
    ? transactionLostWithNode()
    : outcomeLostWithNode();
}

/** No other error of a repetition may reach the client, who would conclude that nothing was written. */
export function errorOfRepetition(error: unknown): unknown {
  return /^(?:OUTCOME_UNKNOWN|TRANSACTION_LOST)$/.test(reportError(error).code)
    ? error
    : outcomeLostWithNode();
}

export function transactionLostWithNode(): SessionError {
  return new SessionError(
    'TRANSACTION_LOST',
    'the transaction was rolled back, because its compute node is gone',
    "none of the transaction's changes were saved; retry the transaction",
  );
}

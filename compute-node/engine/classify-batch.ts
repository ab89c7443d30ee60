/**
 * Classifies a batch by its text, before SQLite has seen it: whether any compute node can run it, and whether
 * it may commit something. In case of doubt, it may commit.
 */
import type { Condition, Step } from './api.ts';
import { isQuery, kindOf, mayReadOwnState, mayReadWriteCounts } from './sql/text.ts';
import { mayEndTransaction, transactionEffect, transactionStatementOf } from './sql/transaction-statement.ts';

export type BatchText =
  | { readonly kind: 'steps'; readonly steps: readonly Step[] }
  | { readonly kind: 'script'; readonly sql: string }
  | { readonly kind: 'describe'; readonly sql: string };

/** Returns true if the statement only reads and gives the same result on every connection. */
export function isPlainRead(sql: string): boolean {
  return isQuery(sql) && !mayReadOwnState(sql) && !mayReadWriteCounts(sql);
}

/**
 * Returns true for a complete read-only transaction of plain reads, as libSQL's clients send for `batch(…,
 * 'read')`. The transaction ends with the batch, whichever step fails.
 */
export function isReadBatch(steps: readonly Step[]): boolean {
  const [first, ...rest] = steps;
  const last = rest.pop();
  if (first === undefined || last === undefined) return false;
  if (kindOf(first.statement.sql) !== 'begin-readonly' || !isEnd(last)) return false;
  const { condition } = last;
  if (condition !== null) {
    const commit = rest.pop();
    if (commit === undefined || !isEnd(commit) || !holdsWhileOpen(condition, steps.length - 2)) return false;
  }
  return rest.every(({ statement }) => isPlainRead(statement.sql));
}

/** Returns true if the batch, sent outside a transaction, only reads and leaves no transaction open. */
export function isReadRequest(steps: readonly Step[]): boolean {
  // `POST /` ends each batch with a ROLLBACK, in case a transaction was left open.
  const reads = (step: Step, i: number): boolean => isPlainRead(step.statement.sql) || (i > 0 && isEnd(step));
  return steps.every(reads) || isReadBatch(steps);
}

/** Returns true if `condition` holds whenever the step `commit` has left the transaction open. */
function holdsWhileOpen(condition: Condition, commit: number): boolean {
  if (condition.kind === 'and') return condition.conds.every((part) => holdsWhileOpen(part, commit));
  if (condition.kind !== 'not') return false;
  const { cond } = condition;
  return cond.kind === 'is-autocommit' || (cond.kind === 'ok' && cond.step === commit);
}

function isEnd({ statement }: Step): boolean {
  const { effect, isAlone } = transactionStatementOf(statement.sql);
  return isAlone && (effect === 'commit' || effect === 'rollback');
}

/** Returns true if the batch may commit. `wasAutocommit` means that it began outside a transaction. */
export function mayCommit(batch: BatchText, wasAutocommit: boolean): boolean {
  if (batch.kind === 'describe') return false;
  if (batch.kind === 'script') return wasAutocommit || mayEndTransaction(batch.sql);
  if (wasAutocommit && isReadRequest(batch.steps)) return false;
  let isInTransaction = !wasAutocommit;
  for (const { statement, condition } of batch.steps) {
    const { sql } = statement;
    const effect = transactionEffect(sql);
    if (isPlainRead(sql)) continue;
    if (effect === 'commit' || effect === 'release') return true;
    if (effect === 'rollback') isInTransaction = false;
    else if (effect === 'begin') isInTransaction ||= condition === null;
    else if (!isInTransaction) return true;
  }
  return false;
}

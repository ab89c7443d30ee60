/**
 * Builds the steps of a batch and extracts their results. Each statement runs only if the previous one
 * succeeded and the transaction is still open.
 */
import type { Condition, Statement, Step } from '../compute-node/engine/api.ts';
import { batchError, libsqlError } from './convert-errors.ts';
import { LibsqlBatchError } from './errors.ts';
import { type BatchOutcome, resultSetOf } from './run-batch.ts';
import type { IntMode, ResultSet, TransactionMode } from './types.ts';

const IN_TRANSACTION: Condition = { kind: 'not', cond: { kind: 'is-autocommit' } };

/** Returns the BEGIN step for `mode`. Throws RangeError for an unknown mode. */
export function beginStep(mode: TransactionMode): Step {
  return plainStep(beginSql(mode));
}

function beginSql(mode: TransactionMode): string {
  switch (mode) {
    case 'write':
      return 'BEGIN IMMEDIATE';
    case 'read':
      return 'BEGIN TRANSACTION READONLY';
    case 'deferred':
      return 'BEGIN DEFERRED';
    case 'concurrent':
      return 'BEGIN CONCURRENT';
    default:
      throw new RangeError(
        'Unknown transaction mode, supported values are "write", "read" and "deferred", and Tidemark\'s "concurrent"',
      );
  }
}

/**
 * Returns steps for an open transaction. They follow `after` earlier steps, of which the last must succeed.
 */
export function statementSteps(statements: readonly Statement[], after: number): Step[] {
  return statements.map((statement, i) => ({
    statement,
    condition: after + i === 0 ? IN_TRANSACTION : { kind: 'and', conds: [ok(after + i - 1), IN_TRANSACTION] },
  }));
}

/** Returns the steps of a whole transaction, which `first` begins and any failure rolls back. */
export function transactionSteps(first: readonly Step[], statements: readonly Statement[]): Step[] {
  const steps = [...first, ...statementSteps(statements, first.length)];
  const commit = steps.length;
  return [
    ...steps,
    plainStep('COMMIT', { kind: 'and', conds: [ok(commit - 1), IN_TRANSACTION] }),
    plainStep('ROLLBACK', { kind: 'and', conds: [{ kind: 'not', cond: ok(commit) }, IN_TRANSACTION] }),
  ];
}

export function plainStep(sql: string, condition: Condition | null = null): Step {
  return { statement: { sql, args: [], namedArgs: [], wantRows: false }, condition };
}

/**
 * Returns the results of `count` steps starting at `from`. Throws LibsqlBatchError for the first that failed
 * or did not run.
 */
export function resultsOf(
  { steps }: BatchOutcome,
  from: number,
  count: number,
  intMode: IntMode,
): ResultSet[] {
  const results: ResultSet[] = [];
  for (let i = 0; i < count; i++) {
    const outcome = steps[from + i];
    if (outcome === undefined) {
      throw new LibsqlBatchError(
        'the statement was not run, probably because the transaction has been rolled back',
        i,
        'TRANSACTION_CLOSED',
      );
    }
    if (outcome.kind === 'failed') throw batchError(outcome.error, i);
    results.push(resultSetOf(outcome, intMode));
  }
  return results;
}

/** Throws the error of step `index` if that step failed. */
export function requireStep({ steps }: BatchOutcome, index: number): void {
  const outcome = steps[index];
  if (outcome?.kind === 'failed') throw libsqlError(outcome.error);
}

function ok(step: number): Condition {
  return { kind: 'ok', step };
}

/**
 * What a request does to its transaction, judged by its text. The session needs this only when SQLite cannot
 * answer, because the transaction or the engine is gone. If unclear, the transaction counts as open.
 */
import type { Step } from '../engine/api.ts';
import { statementsIn } from '../engine/sql/script.ts';
import { mayEndTransaction, transactionEffect } from '../engine/sql/transaction-statement.ts';
import { isQuery } from '../engine/sql/text.ts';

/** The steps of a batch, or a script. */
export type RequestText = readonly Step[] | string;

export function isOneStatement(request: RequestText): boolean {
  return statementsOf(request).length === 1;
}

export function onlyReads(request: RequestText): boolean {
  return statementsOf(request).every(isQuery);
}

/** True for the steps of `batch()` and `migrate()` in libSQL's clients, which close their stream after it. */
export function isLibraryBatch(request: RequestText): boolean {
  if (typeof request === 'string') return false;
  const steps = request[0]?.statement.sql === 'PRAGMA foreign_keys=off' ? request.slice(1, -1) : request;
  const [first, commit, last] = [steps[0], steps.at(-2), steps.at(-1)];
  const effects = [first, commit, last].map((step) => transactionEffect(step?.statement.sql ?? ''));
  return effects.join() === 'begin,commit,rollback' && last?.condition?.kind === 'not';
}

/** True if the client expects an open transaction after the request. */
export function leavesTransactionOpen(request: RequestText, wasOpen: boolean): boolean {
  let isOpen = wasOpen;
  for (const [i, sql] of statementsOf(request).entries()) {
    const word = transactionEffect(sql);
    // A conditional ROLLBACK is the error path: the client may expect to continue.
    const isConditional = typeof request !== 'string' && request[i]?.condition != null;
    if (word === 'begin' || word === 'savepoint') isOpen = true;
    else if (word === 'commit' || (word === 'rollback' && !isConditional)) isOpen = false;
  }
  return isOpen;
}

/** True if one of the script's statements is a COMMIT, a ROLLBACK or a RELEASE. */
export function hasTransactionEnd(script: string): boolean {
  const isEnd = (sql: string): boolean => /^(?:commit|rollback|release)$/.test(transactionEffect(sql));
  return mayEndTransaction(script) && statementsOf(script).some(isEnd);
}

/** The text of each statement. A CREATE TRIGGER is one statement, including the semicolons in its body. */
export function statementsOf(request: RequestText): readonly string[] {
  if (typeof request !== 'string') return request.map(({ statement }) => statement.sql);
  return Array.from(statementsIn(request), ({ sql }) => sql);
}

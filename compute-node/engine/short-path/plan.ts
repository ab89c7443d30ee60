/** Decides by the texts alone whether a batch can take the short path, so that a transaction pays for no attempt. */
import type { Step } from '../api.ts';
import { transactionStatementOf } from '../sql/transaction-statement.ts';
import { verbOf } from '../sql/words.ts';
import { holds, type StepOutcome } from '../worker/conditions.ts';
import { ATTEMPT } from './limits.ts';

export interface BatchPlan {
  /** Whether each step runs, given that none fails. */
  readonly outcomes: readonly StepOutcome[];
  /** True if the batch needs the newest state, and may commit. */
  readonly writes: boolean;
}

const SELECT = /^select\s/i;
const WRITES: ReadonlySet<string> = new Set(['INSERT', 'REPLACE', 'UPDATE', 'DELETE']);
const LONE_READ: BatchPlan = { outcomes: ['ok'], writes: false };

/**
 * Returns null unless the steps only read and change rows, leave no transaction open, and run nothing after a commit.
 * A batch thus commits at most once, when all else has succeeded. It must begin outside a transaction.
 */
export function planOf(steps: readonly Step[]): BatchPlan | null {
  if (steps.length === 0 || steps.length > ATTEMPT.steps) return null;
  const outcomes: StepOutcome[] = [];
  let transaction: 'none' | 'open' | 'readonly' = 'none';
  let writes = false;
  for (const { statement, condition } of steps) {
    const { sql } = statement;
    if (condition !== null && !holds(condition, outcomes, () => transaction === 'none')) {
      outcomes.push('skipped');
      continue;
    }
    if (sql.length > ATTEMPT.sqlLength || (writes && transaction === 'none')) return null;
    const verb = SELECT.test(sql) ? 'SELECT' : verbOf(sql);
    if (verb === 'SELECT' && steps.length === 1) return LONE_READ;
    outcomes.push('ok');
    if (verb === 'SELECT' || verb === 'VALUES') continue;
    if (WRITES.has(verb)) {
      if (transaction === 'readonly') return null;
      writes = true;
      continue;
    }
    const { effect, mode, name } = transactionStatementOf(sql);
    if (effect === 'begin' && transaction === 'none' && (mode === 'deferred' || mode === 'immediate')) {
      transaction = mode === 'deferred' && name === 'readonly' ? 'readonly' : 'open';
      writes = mode === 'immediate';
    } else if ((effect === 'commit' || effect === 'rollback') && transaction !== 'none') transaction = 'none';
    else return null;
  }
  return transaction === 'none' ? { outcomes, writes } : null;
}

/** Decides whether a step of a batch runs, based on the outcomes of earlier steps. */
import { assertNever } from '../../../src/base/assert.ts';
import type { Condition } from '../api.ts';

export type StepOutcome = 'ok' | 'error' | 'skipped';

export function holds(
  condition: Condition,
  outcomes: readonly StepOutcome[],
  isAutocommit: () => boolean,
): boolean {
  const isTrue = (other: Condition): boolean => holds(other, outcomes, isAutocommit);
  switch (condition.kind) {
    case 'ok':
      return outcomes[condition.step] === 'ok';
    case 'error':
      return outcomes[condition.step] === 'error';
    case 'not':
      return !isTrue(condition.cond);
    case 'and':
      return condition.conds.every(isTrue);
    case 'or':
      return condition.conds.some(isTrue);
    case 'is-autocommit':
      return isAutocommit();
    default:
      return assertNever(condition, 'condition');
  }
}

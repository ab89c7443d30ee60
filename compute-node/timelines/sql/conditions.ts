/**
 * Rewrites the conditions of a batch that runs in pieces. References to steps of earlier pieces become
 * constants, and references within the next piece are renumbered.
 */
import { assertNever } from '../../../src/base/assert.ts';
import type { Condition } from '../../engine/api.ts';
import type { StepOutcome } from '../../engine/worker/conditions.ts';

const TRUE: Condition = { kind: 'and', conds: [] };
const FALSE: Condition = { kind: 'or', conds: [] };

/** Rewrites `condition` for a piece that starts at step `from`, given the `outcomes` of the earlier steps. */
export function rebase(condition: Condition, from: number, outcomes: readonly StepOutcome[]): Condition {
  switch (condition.kind) {
    case 'ok':
    case 'error':
      if (condition.step >= from) return { kind: condition.kind, step: condition.step - from };
      return outcomes[condition.step] === condition.kind ? TRUE : FALSE;
    case 'not':
      return { kind: 'not', cond: rebase(condition.cond, from, outcomes) };
    case 'and':
    case 'or':
      return { kind: condition.kind, conds: condition.conds.map((cond) => rebase(cond, from, outcomes)) };
    case 'is-autocommit':
      return condition;
    default:
      return assertNever(condition, 'condition');
  }
}

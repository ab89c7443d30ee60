/**
 * Decides when new arguments need a new plan. SQLite would compile a statement again whenever a parameter that its
 * planner has looked at is bound or cleared, even if the planner would learn nothing new from it.
 *
 * The planner reads arguments in three places, which are the callers of `sqlite3VdbeReprepareOnBind` without STAT4:
 * - `sqlite3ExprIsInteger` takes a limit or an offset if it is an integer, and tells 0 and 1 from other values in `= ?`.
 * - `isLikeOrGlob` takes the text before a pattern's first wildcard.
 * - `exprCompareVariable` compares an operand with a literal, as of a partial index. It never enters a list.
 *
 * Invariant: a statement runs with the plan that SQLite would compile for its arguments.
 */
import type { SqlValue } from '../../api.ts';
import { hasEscapedBytes } from '../../exact-text.ts';
import { type ParameterUse, parameterUses } from '../../sql/parameter-uses.ts';
import { bitOf, type PlanMasks } from './private-structs.ts';
import type { Pointer } from './sqlite-library.ts';

/** A longer argument is not remembered, and so always needs a new plan. */
const MAX_TEXT_LENGTH = 256;
/** This equals nothing, not even itself. */
const UNKNOWN = Number.NaN;

/** Returns the argument for the parameter at `position` (from 0). */
export type ArgumentAt = (position: number) => SqlValue | undefined;

interface Planned {
  readonly pointer: Pointer;
  readonly sql: string;
  readonly parameters: readonly (string | null)[];
  readonly recompilations: number;
}

interface PlanInput {
  readonly position: number;
  readonly use: ParameterUse | 'flag';
  readonly seen: SqlValue;
}

export class PlanInputs {
  readonly #masks: PlanMasks;
  readonly #statement: Planned;
  #inputs: PlanInput[] = [];
  #uses: readonly ParameterUse[] | null = null;
  /** The statement's count at the compilation that `#inputs` describe. */
  #recompilations = -1;
  /** The arguments of the current run. */
  #argumentAt: ArgumentAt | null = null;

  constructor(masks: PlanMasks, statement: Planned) {
    this.#masks = masks;
    this.#statement = statement;
  }

  /** Call it before the arguments are bound. */
  beginRun(argumentAt: ArgumentAt): void {
    this.endRun();
    this.#argumentAt = argumentAt;
    for (const { position, use, seen } of this.#inputs) {
      if (seenOf(argumentAt(position) ?? null, use) === seen) continue;
      this.#masks.expire(this.#statement.pointer);
      return;
    }
  }

  /** Call it before the bindings are cleared. */
  endRun(): void {
    if (this.#statement.recompilations !== this.#recompilations) this.#readPlan();
    this.#argumentAt = null;
  }

  #readPlan(): void {
    const { pointer, parameters, recompilations } = this.#statement;
    const { seen, seenAsFlags } = this.#masks.take(pointer);
    // SQLite merges the masks of successive compilations, and the last may have seen more than a flag.
    const flags = recompilations === this.#recompilations + 1 ? seenAsFlags : 0;
    this.#recompilations = recompilations;
    this.#inputs = [];
    for (let position = 0; position < parameters.length; position += 1) {
      if ((seen & bitOf(position)) === 0) continue;
      const use = (flags & bitOf(position)) === 0 ? this.#useAt(position) : 'flag';
      if (use === 'listed') continue;
      this.#inputs.push({ position, use, seen: seenOf(this.#argumentAt?.(position) ?? null, use) });
    }
  }

  #useAt(position: number): ParameterUse {
    this.#uses ??= parameterUses(this.#statement.sql);
    return this.#uses[position] ?? 'other';
  }
}

/** Returns what the planner learns from an argument, which is null if it learns no more than from NULL. */
function seenOf(value: SqlValue, use: PlanInput['use']): SqlValue {
  if (use === 'flag') return value === 0n || value === 1n ? 1n : null;
  if (use === 'limit') return typeof value === 'bigint' ? value : null;
  if (typeof value !== 'string') return value instanceof Uint8Array ? UNKNOWN : value;
  if ((use === 'like' && /^[%_]/.test(value)) || (use === 'glob' && /^[*?[]/.test(value))) return null;
  return value.length > MAX_TEXT_LENGTH || hasEscapedBytes(value) ? UNKNOWN : value;
}

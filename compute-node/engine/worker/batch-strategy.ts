/**
 * The points at which a feature can change how a batch runs. A batch has one strategy from start to end: the
 * plain one, which runs each statement once, or that of model calls, which repeats some (models/passes.ts).
 *
 * A concurrent transaction is not a strategy, because it can begin and end in the middle of a batch.
 * statement-execution.ts handles it for each statement.
 */
import type { SqlError } from '../api.ts';
import type { PassNeeds, PassSetup } from '../model-calls.ts';
import type { SqlHandle } from './handle/sql-handle.ts';
import type { ModelPass } from './models/pass.ts';
import type { Wait, Wake, Work } from './scheduler.ts';

export interface BatchStrategy {
  /** The running pass over statements that may have to run again, or null if there is none. */
  readonly pass: ModelPass | null;
  /** True if the current statement has run before, and must not be counted again. */
  readonly isRepeating: boolean;
  /** True if the current step must not move to a reader thread. */
  readonly forbidsOffloading: boolean;

  beforeStep(index: number, handle: () => SqlHandle): void;
  /** Called when a step has failed. */
  noteError(error: SqlError): void;
  /**
   * Called between steps, and after the last. Returns null to go on, or else the work that prepares a
   * repetition and returns the index of its first step.
   */
  afterStep(isLast: boolean): Generator<Wait, number, Wake> | null;

  /** Runs a script by `run`, which calls the next two methods for each statement. */
  script(sql: string, run: (sql: string) => Work): Work;
  beforeScriptStatement(sql: string, offset: number, handle: SqlHandle): void;
  afterScriptStatement(): void;

  /** These two are called in a reader thread, around a read that the writer thread has offloaded. */
  beginOffloaded(setup: PassSetup, handle: SqlHandle): void;
  endOffloaded(): PassNeeds | null;
}

export const PLAIN_STRATEGY: BatchStrategy = {
  pass: null,
  isRepeating: false,
  forbidsOffloading: false,
  beforeStep: () => {},
  noteError: () => {},
  afterStep: () => null,
  script: (sql, run) => run(sql),
  beforeScriptStatement: () => {},
  afterScriptStatement: () => {},
  beginOffloaded: () => {},
  endOffloaded: () => null,
};

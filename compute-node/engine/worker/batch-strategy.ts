/**
 * The points at which a feature can change how a batch runs. A batch has one strategy from start to end. The plain
 * one runs each statement once. The others repeat statements: after a miss (miss-reruns.ts), or once the results of
 * an external service are known (external-batches.ts).
 *
 * A concurrent transaction is not a strategy, because it can begin and end in the middle of a batch.
 * statement-execution.ts handles it for each statement.
 */
import type { Attempts, SqlError, SqlFailure } from '../api.ts';
import type { SqlHandle } from './handle/sql-handle.ts';
import type { Wait, Wake, Work } from './scheduling/scheduler.ts';
import type { PreparedStatement } from './sqlite/statement.ts';

/** One run over statements that may lack results of the external service. */
export interface Pass {
  /** What a reader thread needs to run a read of the pass. */
  readonly setup: unknown;
  /** Takes what that read has lacked, which is null if it was complete. */
  adopt(needs: unknown): void;
}

export interface BatchStrategy {
  /** The running pass over statements that may have to run again, or null if there is none. */
  readonly pass: Pass | null;
  /** True if the current statement has run before, and must not be counted again. */
  readonly isRepeating: boolean;
  /** True if the current step must not move to a reader thread. */
  readonly forbidsOffloading: boolean;

  /** Called first for each step. Returns what the step's discarded attempts have taken, if that is known. */
  earlierAttempts?(index: number): Attempts | null;
  beforeStep(index: number, handle: () => SqlHandle): void;
  /** These two are called around SQLite's steps of a client's statement. */
  beforeRun?(handle: SqlHandle, statement: PreparedStatement, isOffloadable: boolean): void;
  afterRun?(): void;
  /** Called when a step has thrown PAGE_WANTED. Returns null if `afterStep` will repeat it, and else its error. */
  undoStep?(attempts: Attempts): SqlFailure | null;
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

  /** These two are called in a reader thread, around an offloaded read. The second returns what `adopt` takes. */
  beginOffloaded(setup: unknown, handle: SqlHandle): void;
  endOffloaded(): unknown;
}

export class PlainStrategy implements BatchStrategy {
  readonly pass = null;
  readonly isRepeating: boolean = false;
  readonly forbidsOffloading = false;

  beforeStep(_index: number): void {}

  noteError(): void {}

  afterStep(): Generator<Wait, number, Wake> | null {
    return null;
  }

  script(sql: string, run: (sql: string) => Work): Work {
    return run(sql);
  }

  beforeScriptStatement(): void {}

  afterScriptStatement(): void {}

  beginOffloaded(): void {}

  endOffloaded(): null {
    return null;
  }
}

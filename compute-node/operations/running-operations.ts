/**
 * Tracks this compute node's long-running operations, and keeps finished ones for a while. Any client can
 * then see an operation's progress and outcome, not only the one that started it.
 */
import type { Clock } from '../../src/env/env.ts';

export type OperationKind =
  | 'scrub'
  | 'drain'
  | 'replace'
  | 'import'
  | 'restore'
  | 'mask'
  | `deploy-${'follow' | 'verify' | 'switch' | 'rollback'}`
  | `global-${'add' | 'verify'}`;

export interface OperationStatus {
  /** The id is unique in the cluster. */
  readonly id: string;
  readonly kind: OperationKind;
  /** The volume or storage node that the operation concerns, or empty for all of them. */
  readonly target: string;
  /** The progress in the operation's own unit: pages, segments, tables or bytes. */
  readonly done: number;
  /** The total amount of work, or null while it is unknown. */
  readonly total: number | null;
  readonly startedAtMicros: number;
  /** The end time, or null while the operation is running. */
  readonly endedAtMicros: number | null;
  /** The reason why the operation ended early, or null. */
  readonly error: string | null;
}

/** How long a finished operation stays listed. */
const KEPT_MICROS = 10 * 60_000_000;
/** The maximum number of finished operations that stay listed. */
const MAX_ENDED = 100;

export class RunningOperation {
  readonly #clock: Clock;
  #status: OperationStatus;

  constructor(clock: Clock, id: string, kind: OperationKind, target: string) {
    this.#clock = clock;
    const startedAtMicros = clock.now().wallMicros;
    this.#status = {
      ...{ id, kind, target, startedAtMicros },
      done: 0,
      total: null,
      endedAtMicros: null,
      error: null,
    };
  }

  get status(): OperationStatus {
    return this.#status;
  }

  progress(done: number, total: number | null): void {
    this.#status = { ...this.#status, done, total };
  }

  /** Marks the operation as ended. Only the first call has any effect. */
  end(error: unknown = null): void {
    if (this.#status.endedAtMicros !== null) return;
    this.#status = {
      ...this.#status,
      endedAtMicros: this.#clock.now().wallMicros,
      error: error === null ? null : error instanceof Error ? error.message : String(error),
    };
  }
}

export class RunningOperations {
  readonly #clock: Clock;
  /** The id of this compute node's incarnation. */
  readonly #incarnation: string;
  #operations: readonly RunningOperation[] = [];
  #lastNumber = 0;

  constructor(clock: Clock, incarnation: string) {
    this.#clock = clock;
    this.#incarnation = incarnation;
  }

  /** Registers a new operation. The caller must call `end` on it, even on failure. */
  begin(kind: OperationKind, target: string): RunningOperation {
    this.#lastNumber += 1;
    const operation = new RunningOperation(
      this.#clock,
      `${this.#incarnation}-${this.#lastNumber}`,
      kind,
      target,
    );
    this.#operations = [...this.#worthReporting(), operation];
    return operation;
  }

  /** Removes an operation that turned out not to run on this node. */
  forget(operation: RunningOperation): void {
    this.#operations = this.#operations.filter((other) => other !== operation);
  }

  /** Returns the operations, newest first. */
  list(): readonly OperationStatus[] {
    return this.#worthReporting()
      .map(({ status }) => status)
      .reverse();
  }

  #worthReporting(): readonly RunningOperation[] {
    const sinceMicros = this.#clock.now().wallMicros - KEPT_MICROS;
    const ended = this.#operations.filter(({ status }) => status.endedAtMicros !== null);
    const forgotten = new Set(ended.slice(0, Math.max(0, ended.length - MAX_ENDED)));
    return this.#operations.filter(
      (operation) =>
        !forgotten.has(operation) && (operation.status.endedAtMicros ?? sinceMicros) >= sinceMicros,
    );
  }
}

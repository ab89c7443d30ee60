/**
 * Collects a batch's events into the result of an `execute` or `batch` request. If the result exceeds the
 * limit for one response, or for all responses of the process, the batch is stopped and the request fails. A
 * cursor has no such limit.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { NOTHING_DONE, type BatchEvent, SqlFailure, type StepEnd } from '../../engine/api.ts';
import { outcomeUnknown } from '../../engine/outcome.ts';
import { reportSqlError, SessionError } from '../../session/errors.ts';
import type { Part, ResultEncoding, ResultWriter } from './encoding.ts';
import { type CollectOptions, ResultLimit } from './result-limit.ts';

type CollectedEncoding<T extends Part> = Pick<ResultEncoding<T>, 'result' | 'batch' | 'compact' | 'error'>;

/** A result that is built by concatenation takes several times its length until it is compacted. */
const MAX_LOOSE_STEPS = 1_024;

/**
 * Returns the error for a batch that was stopped for `reason` (null if it was not stopped). An unknown
 * outcome is preserved: if `reason` hid a possible commit, the client would repeat it.
 */
export function failureOf(reason: SessionError | null, error: unknown): unknown {
  if (reason === null) return error;
  return isTidemarkError(error, 'OUTCOME_UNKNOWN') ? outcomeUnknown(reason) : reason;
}

export class ResultCollector<T extends Part> {
  readonly #encoding: CollectedEncoding<T>;
  readonly #limit: ResultLimit;
  /** Indexed by step, with holes for steps that were skipped or not reached. */
  readonly #results: T[] = [];
  readonly #errors: T[] = [];
  /** The result of the current step. */
  #result: ResultWriter<T> | null = null;
  #doneBytes = 0;
  #compactedSteps = 0;
  #firstFailure: SqlFailure | null = null;

  constructor(encoding: CollectedEncoding<T>, options: CollectOptions) {
    this.#encoding = encoding;
    this.#limit = new ResultLimit(options, tooLarge);
  }

  /** Set when the result was too large. */
  get refusal(): SessionError | null {
    return this.#limit.refusal;
  }

  readonly onEvent = (event: BatchEvent): void => {
    switch (event.kind) {
      case 'step-begin':
        this.#result = this.#encoding.result(event.columns, event.json);
        break;
      case 'rows':
        if (this.#limit.refusal === null) this.#takeRows(event);
        break;
      case 'step-end':
        this.#limit.onStepEnd(event);
        this.#keep(this.#results, event.step, this.#end(event));
        this.#compactBefore(event.step);
        break;
      case 'step-error':
        this.#firstFailure ??= new SqlFailure(event.error);
        this.#keep(this.#errors, event.step, this.#encoding.error(reportSqlError(event.error)));
        break;
      case 'step-skipped':
        break;
    }
  };

  readonly onRestart = (): void => {
    this.#results.length = 0;
    this.#errors.length = 0;
    this.#result = null;
    this.#doneBytes = 0;
    this.#compactedSteps = 0;
    this.#firstFailure = null;
    this.#limit.onRestart();
  };

  /** Returns the result of a single-step batch. `isAutocommit` is the connection's state after the batch. */
  stmtResult(isAutocommit: boolean): T {
    this.#limit.throwIfRefused(isAutocommit);
    if (this.#firstFailure !== null) throw this.#firstFailure;
    return this.#results[0] ?? this.#end(NOTHING_DONE);
  }

  /** Returns the result of a batch of `stepCount` steps. */
  batchResult(stepCount: number, isAutocommit: boolean): T {
    this.#limit.throwIfRefused(isAutocommit);
    return this.#encoding.batch(this.#results, this.#errors, stepCount);
  }

  #takeRows({ rows, json }: Extract<BatchEvent, { kind: 'rows' }>): void {
    this.#result ??= this.#encoding.result([]);
    this.#result.add(rows, json);
    this.#checkSize(this.#doneBytes + this.#result.length);
  }

  #end(end: StepEnd): T {
    return (this.#result ?? this.#encoding.result([])).end(end);
  }

  #keep(parts: T[], step: number, part: T): void {
    parts[step] = part;
    this.#doneBytes += part.length;
    this.#checkSize(this.#doneBytes);
    this.#result = null;
  }

  #compactBefore(step: number): void {
    if (step - this.#compactedSteps < MAX_LOOSE_STEPS || this.#limit.refusal !== null) return;
    this.#encoding.compact?.(this.#results, this.#compactedSteps, step);
    this.#compactedSteps = step;
  }

  #checkSize(bytes: number): void {
    if (!this.#limit.refusesAt(bytes)) return;
    this.#result = null;
    this.#results.length = 0;
  }
}

function tooLarge(bytes: number, maxBytes: number): SessionError {
  return new SessionError(
    'RESPONSE_TOO_LARGE',
    bytes > maxBytes
      ? `the result is larger than ${maxBytes} bytes, the limit of one response`
      : 'this compute node has reached its memory limit for buffered results',
    'read the result through a cursor, or in parts with LIMIT; if the statement writes in a transaction, send ROLLBACK and retry the transaction',
  );
}

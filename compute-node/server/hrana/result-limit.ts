/** Enforces the size limit of a buffered result, and decides which error a result that is too large causes. */
import type { StepEnd } from '../../engine/api.ts';
import { outcomeUnknown } from '../../engine/outcome.ts';
import { SessionError } from '../../session/errors.ts';
import type { BufferAccount } from './buffer-budget.ts';

export interface CollectOptions {
  readonly account: BufferAccount;
  readonly maxBytes: number;
  /** Stops the batch when its result is too large. */
  readonly stop: () => void;
}

export class ResultLimit {
  readonly #options: CollectOptions;
  readonly #tooLarge: (bytes: number, maxBytes: number) => SessionError;
  #refusal: SessionError | null = null;
  #hasWritten = false;

  constructor(options: CollectOptions, tooLarge: (bytes: number, maxBytes: number) => SessionError) {
    this.#options = options;
    this.#tooLarge = tooLarge;
  }

  /** Set when the result was too large. */
  get refusal(): SessionError | null {
    return this.#refusal;
  }

  onStepEnd({ rowsWritten }: StepEnd): void {
    this.#hasWritten ||= rowsWritten > 0;
  }

  /** A batch restarts only after its writes have been undone. */
  onRestart(): void {
    this.#hasWritten = false;
  }

  /** Accounts for a result that has grown to `bytes`. Returns true if this call refused it and stopped the batch. */
  refusesAt(bytes: number): boolean {
    const { account, maxBytes, stop } = this.#options;
    if (this.#refusal !== null || (bytes <= maxBytes && account.grow(bytes))) return false;
    this.#refusal = this.#tooLarge(bytes, maxBytes);
    stop();
    return true;
  }

  /** Throws if the result was too large. The batch may have finished, and committed, before it could be stopped. */
  throwIfRefused(isAutocommit: boolean): void {
    const refusal = this.#refusal;
    if (refusal === null) return;
    if (!this.#hasWritten) throw refusal;
    if (isAutocommit) throw outcomeUnknown(refusal);
    throw new SessionError(
      'RESPONSE_TOO_LARGE',
      `${refusal.message}; the write is part of the open transaction`,
      'do not retry the statement: continue without its result, or roll back',
    );
  }
}

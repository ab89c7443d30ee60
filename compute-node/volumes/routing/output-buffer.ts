/** Tracks whether output of a batch may have reached its client. Until then the batch can be retried elsewhere. */
import type { BatchEvent, RunOptions } from '../../engine/api.ts';

/** The most chunks of rows to buffer, each bounded in bytes. A larger result is streamed. */
const MAX_GATHERED_CHUNKS = 16;

interface OutputBufferOptions {
  /** The error codes that are hidden from the client, so that the batch can be retried. */
  readonly withheld?: ReadonlySet<string>;
  /** Buffers events until `flush`, so that a batch can still be retried after a later step fails. */
  readonly gathers?: boolean;
}

export class OutputBuffer {
  readonly #onEvent: RunOptions['onEvent'];
  readonly #onRestart: RunOptions['onRestart'];
  readonly #withheld: ReadonlySet<string> | undefined;
  #gathered: BatchEvent[] | null;
  #chunks = 0;
  /** True once output has been sent that cannot be discarded. */
  hasSent = false;
  /** True if the batch failed with a withheld error before any output reached the client. */
  isWithheld = false;

  constructor({ onEvent, onRestart }: RunOptions, { withheld, gathers = false }: OutputBufferOptions = {}) {
    this.#onEvent = onEvent;
    this.#onRestart = onRestart;
    this.#withheld = withheld;
    this.#gathered = gathers ? [] : null;
  }

  readonly onEvent = (event: BatchEvent): void | Promise<void> => {
    if (!this.hasSent && event.kind === 'step-error' && this.#withheld?.has(event.error.code) === true) {
      this.isWithheld = true;
    }
    if (this.isWithheld) return;
    if (this.#gathered !== null) {
      this.#gathered.push(event);
      if (event.kind === 'rows') this.#chunks += 1;
      return this.#chunks > MAX_GATHERED_CHUNKS ? this.flush() : undefined;
    }
    this.hasSent = this.#onRestart === undefined;
    return this.#onEvent(event);
  };

  /** Discards the output that the caller has buffered, before a retry. */
  discard(): void {
    this.#onRestart?.();
  }

  /** Sends the buffered events. Later events are sent immediately. */
  async flush(): Promise<void> {
    const gathered = this.#gathered ?? [];
    this.#gathered = null;
    for (const event of gathered) await this.onEvent(event);
  }
}

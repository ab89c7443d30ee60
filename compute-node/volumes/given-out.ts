/** Tracks whether output of a batch may have reached its client. Until then the batch can be retried elsewhere. */
import type { ProgramEvent, RunOptions } from '../engine/api.ts';

/** Chunks of rows, each bounded in bytes, that are gathered at the most. What is larger streams. */
const MAX_GATHERED_CHUNKS = 16;

export interface GivingOptions {
  /** Codes of failures that are no client's business. */
  readonly withheld?: ReadonlySet<string>;
  /** Events wait for `flush`: a batch whose third step meets trouble has given nothing out then. */
  readonly gathers?: boolean;
}

export class GivenOut {
  readonly #onEvent: RunOptions['onEvent'];
  readonly #onRestart: RunOptions['onRestart'];
  readonly #withheld: ReadonlySet<string> | undefined;
  #gathered: ProgramEvent[] | null;
  #chunks = 0;
  /** Output was passed on that cannot be discarded. */
  hasGiven = false;
  /** It has failed by what is not its own fault; its client was told nothing. */
  isWithheld = false;

  constructor({ onEvent, onRestart }: RunOptions, { withheld, gathers = false }: GivingOptions = {}) {
    this.#onEvent = onEvent;
    this.#onRestart = onRestart;
    this.#withheld = withheld;
    this.#gathered = gathers ? [] : null;
  }

  readonly onEvent = (event: ProgramEvent): void | Promise<void> => {
    if (!this.hasGiven && event.kind === 'step-error' && this.#withheld?.has(event.error.code) === true) {
      this.isWithheld = true;
    }
    if (this.isWithheld) return;
    if (this.#gathered !== null) {
      this.#gathered.push(event);
      if (event.kind === 'rows') this.#chunks += 1;
      return this.#chunks > MAX_GATHERED_CHUNKS ? this.flush() : undefined;
    }
    this.hasGiven = this.#onRestart === undefined;
    return this.#onEvent(event);
  };

  /** Before a retry. */
  discard(): void {
    this.#onRestart?.();
  }

  /** Gives out what was gathered; what comes later is given out at once. */
  async flush(): Promise<void> {
    const gathered = this.#gathered ?? [];
    this.#gathered = null;
    for (const event of gathered) await this.onEvent(event);
  }
}

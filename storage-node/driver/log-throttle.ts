/** Keeps an event that concerns every segment, such as a lost disk, from writing a log line for each. */
import type { Logger } from '../../src/adapters/logger.ts';
import type { CoreEffect } from '../core/api/effects.ts';

/** The most lines with one message per period. One more line then counts the others. */
const MAX_LINES = 200;
const PERIOD_MS = 10_000;

type Line = Extract<CoreEffect, { kind: 'log' }>;

export class LogThrottle {
  readonly #logger: Pick<Logger, 'log'>;
  readonly #seen = new Map<string, { readonly level: Line['level']; readonly count: number }>();
  #endsAtMs = 0;

  constructor(logger: Pick<Logger, 'log'>) {
    this.#logger = logger;
  }

  log({ level, message, fields }: Line): void {
    const count = (this.#seen.get(message)?.count ?? 0) + 1;
    this.#seen.set(message, { level, count });
    if (count <= MAX_LINES) this.#logger.log(level, message, fields);
  }

  onTick(nowMs: number): void {
    if (nowMs < this.#endsAtMs) return;
    this.#endsAtMs = nowMs + PERIOD_MS;
    for (const [message, { level, count }] of this.#seen)
      if (count > MAX_LINES) this.#logger.log(level, message, { omittedLines: count - MAX_LINES });
    this.#seen.clear();
  }
}

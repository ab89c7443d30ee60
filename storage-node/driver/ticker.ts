/**
 * The one timer of a storage node's core, journal and jobs. It ticks ten times a second while any of them has work, and
 * otherwise once a second. Ticks fall on multiples of their interval, so the nodes of a process wake together.
 *
 * Invariant: only speed depends on `needsTick`. Work that it overlooks is done on the slow ticks.
 */
import type { Clock, Timer, Timers } from '../../src/env/env.ts';

const TICK_MS = 100;
const RESTING_TICK_MS = 1_000;
/** A timer may fire this much early. */
const EARLY_MS = 2;

interface TickerOptions {
  readonly needsTick: () => boolean;
  /** `isSecond` is true for the first tick of each second. */
  readonly onTick: (isSecond: boolean) => void;
  readonly clock: Pick<Clock, 'now'>;
  readonly timers: Pick<Timers, 'after'>;
}

export class Ticker {
  readonly #options: TickerOptions;
  #timer: Timer | null = null;
  #isResting = false;
  #second = 0;

  constructor(options: TickerOptions) {
    this.#options = options;
  }

  start(): void {
    this.#plan(TICK_MS);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = null;
    this.#isResting = false;
  }

  /** Called after anything that may have caused work. */
  wakeIfNeeded(): void {
    if (this.#isResting && this.#options.needsTick()) this.#plan(TICK_MS);
  }

  #plan(intervalMs: number): void {
    this.#timer?.cancel();
    this.#isResting = intervalMs === RESTING_TICK_MS;
    const delayMs = intervalMs - (this.#nowMs() % intervalMs) + EARLY_MS;
    this.#timer = this.#options.timers.after(delayMs, this.#tick);
  }

  readonly #tick = (): void => {
    const { onTick, needsTick } = this.#options;
    const second = Math.floor(this.#nowMs() / RESTING_TICK_MS);
    const isSecond = second !== this.#second;
    this.#second = second;
    this.#isResting = false;
    onTick(isSecond);
    if (this.#timer !== null) this.#plan(needsTick() ? TICK_MS : RESTING_TICK_MS);
  };

  #nowMs(): number {
    return this.#options.clock.now().monotonicMs + EARLY_MS;
  }
}

/**
 * Erases the bytes of deleted volumes from the node's files within a deadline, however busy or idle the node is.
 *
 * Invariants
 * 1. A whole pass begins after every deletion of a segment. Nothing records what is left to erase, so a pass also
 *    follows every start on an existing directory.
 * 2. Without either, the eraser does no I/O.
 */
import type { Logger } from '../../src/adapters/logger.ts';
import type { Clock, Timer, Timers } from '../../src/env/env.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import type { SegmentTable } from '../core/segment/segment-table.ts';
import type { Gauges } from './gauges.ts';
import { REST_PER_WORK } from './pacer.ts';
import { hasRoomToCompact } from './purger.ts';

/** A pass waits for this share of the deadline, so that it serves many drops. */
const WAIT_SHARE = 1 / 4;
/** From this share of the deadline on, a pass rests only as long as it works. */
const HURRY_SHARE = 1 / 2;
/** The deadline may have passed while the node was down, so the first pass waits only for it to catch up. */
const MAX_START_WAIT_MS = 300_000;
/** The eraser looks for deletions after this share of the deadline, or after MAX_POLL_MS. */
const POLL_SHARE = 1 / 20;
const MAX_POLL_MS = 60_000;

/** Yields after each step, and returns false if it had to leave something. */
export type ErasurePass = AsyncGenerator<void, boolean>;

interface EraserOptions {
  readonly withinMs: number;
  readonly isNewDirectory: boolean;
  readonly core: {
    readonly isReady: boolean;
    readonly segments: Pick<SegmentTable, 'deletions' | 'goneVolumes'>;
  };
  readonly pass: (isGone: (volume: VolumeId) => boolean) => ErasurePass;
  readonly gauges: Pick<Gauges, 'disk'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly timers: Pick<Timers, 'after'>;
  readonly logger: Pick<Logger, 'log'>;
  readonly onError: (error: Error) => void;
}

export class Eraser {
  readonly #options: EraserOptions;
  #seenDeletions = 0;
  /** `sinceMs` is the time of the oldest deletion that a pass is for. */
  #next: { readonly sinceMs: number; readonly atMs: number } | null = null;
  #current: { readonly sinceMs: number; readonly steps: ErasurePass } | null = null;
  #hasWarned = false;
  #timer: Timer | null = null;
  #running: Promise<void> = Promise.resolve();
  #isStopped = false;

  constructor(options: EraserOptions) {
    this.#options = options;
    if (!options.isNewDirectory) this.#planSoon(this.#nowMs);
    this.#schedule(0);
  }

  /** Resolves when the running step has ended. */
  stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    return this.#running;
  }

  #planSoon(sinceMs: number): void {
    const waitMs = Math.min(this.#options.withinMs * WAIT_SHARE, MAX_START_WAIT_MS);
    this.#next = { sinceMs, atMs: this.#nowMs + waitMs };
  }

  #schedule(pauseMs: number): void {
    if (this.#isStopped) return;
    const { timers, onError } = this.#options;
    this.#timer = timers.after(pauseMs, () => {
      this.#running = this.#step().then((nextMs) => this.#schedule(nextMs), onError);
    });
  }

  /** Returns the pause before the next step. */
  async #step(): Promise<number> {
    const { withinMs, core, pass, gauges, logger } = this.#options;
    const startedMs = this.#nowMs;
    if (core.segments.deletions !== this.#seenDeletions)
      this.#next ??= { sinceMs: startedMs, atMs: startedMs + withinMs * WAIT_SHARE };
    this.#seenDeletions = core.segments.deletions;
    if (this.#current === null && this.#next !== null && startedMs >= this.#next.atMs && core.isReady) {
      this.#current = { sinceMs: this.#next.sinceMs, steps: pass(core.segments.goneVolumes()) };
      this.#next = null;
    }
    this.#warnIfLate();
    if (this.#current === null || (gauges.disk !== null && !hasRoomToCompact(gauges.disk)))
      return Math.min(withinMs * POLL_SHARE, MAX_POLL_MS);

    const { sinceMs, steps } = this.#current;
    const { done, value: isComplete } = await steps.next();
    if (done) {
      this.#current = null;
      if (isComplete) {
        this.#hasWarned = false;
        logger.log('info', 'erased the deleted volumes', { afterMs: Math.round(this.#nowMs - sinceMs) });
      } else this.#planSoon(sinceMs);
    }
    const tookMs = this.#nowMs - startedMs;
    const untilHurryMs = sinceMs + withinMs * HURRY_SHARE - this.#nowMs;
    return Math.max(tookMs, Math.min(tookMs * REST_PER_WORK.some, untilHurryMs));
  }

  #warnIfLate(): void {
    const { withinMs, logger } = this.#options;
    const oldest = this.#current ?? this.#next;
    if (this.#hasWarned || oldest === null || this.#nowMs <= oldest.sinceMs + withinMs) return;
    this.#hasWarned = true;
    logger.log(
      'warn',
      'the erasure of deleted volumes has missed its deadline, and goes on: check the disk and its free space, or raise --erase-within',
      { withinMs },
    );
  }

  get #nowMs(): number {
    return this.#options.clock.now().monotonicMs;
  }
}

/**
 * Purges the stores (adapters/leveldb-files/table-purge.ts) when the disk is short. LevelDB's own compactions need
 * the writes that a short disk refuses, and the reclaimer knows only large deletions since the start.
 *
 * A purge goes on slowly for a while after the shortage has ended, or the next few writes would cause another one.
 */
import type { Clock, Timer, Timers } from '../../src/env/env.ts';
import { isShort } from '../../src/messages/shortages.ts';
import type { DiskSpace } from '../../src/messages/status.ts';
import type { TablePurge } from '../adapters/leveldb-files/table-purge.ts';
import type { StorageNodeDriver } from './driver.ts';
import type { Gauges } from './gauges.ts';
import { REST_PER_WORK } from './pacer.ts';

const INTERVAL_MS = 2_000;
/** A purge ends this long after the shortage at the latest, because new writes keep deleting a little. */
const AFTER_SHORTAGE_MS = 600_000;
/** Writes wait for a compaction, and catch up in this pause. */
const STEP_PAUSE_MS = 100;
/**
 * A compaction writes before it deletes, and a failed write stops the node. A step therefore needs this share of the
 * space that transactions need: 32 MiB, or less on a small disk.
 */
const ROOM_SHARE = 1 / 12;

export function hasRoomToCompact({ freeBytes, neededBytes }: DiskSpace): boolean {
  return freeBytes >= neededBytes * ROOM_SHARE;
}

interface PurgerOptions {
  /** The list grows when the store is divided. */
  readonly purges: readonly Pick<TablePurge, 'step'>[];
  readonly gauges: Pick<Gauges, 'disk'>;
  readonly driver: Pick<StorageNodeDriver, 'isIdle'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly timers: Pick<Timers, 'after'>;
  readonly onError: (error: Error) => void;
}

export class Purger {
  readonly #options: PurgerOptions;
  #timer: Timer | null = null;
  #running: Promise<void> = Promise.resolve();
  #untilMs = Number.NEGATIVE_INFINITY;
  #isStopped = false;

  constructor(options: PurgerOptions) {
    this.#options = options;
    this.#schedule(INTERVAL_MS);
  }

  /** Resolves when the running step has ended. */
  stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    return this.#running;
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
    const { purges, gauges, driver, clock } = this.#options;
    const { disk } = gauges;
    if (disk === null) return INTERVAL_MS;
    const startedMs = clock.now().monotonicMs;
    if (isShort(disk)) this.#untilMs = startedMs + AFTER_SHORTAGE_MS;
    if (startedMs > this.#untilMs || !driver.isIdle || !hasRoomToCompact(disk)) return INTERVAL_MS;
    let isFinished = true;
    for (const purge of purges) if (!this.#isStopped && (await purge.step())) isFinished = false;
    if (isFinished) {
      this.#untilMs = startedMs;
      return INTERVAL_MS;
    }
    const tookMs = clock.now().monotonicMs - startedMs;
    return STEP_PAUSE_MS + (isShort(disk) ? 0 : tookMs * REST_PER_WORK.some);
  }
}

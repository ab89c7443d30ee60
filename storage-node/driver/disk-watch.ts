/**
 * Notices a write of the journal or of an extent that does not return. It counts its own ticks instead of reading a clock, so that a process
 * that was paused does not blame its disk.
 */
import type { Logger } from '../../src/adapters/logger.ts';
import type { Timer, Timers } from '../../src/env/env.ts';
import { TidemarkError } from '../../src/base/errors.ts';

const TICK_MS = 1_000;
/** A busy disk can take a second or two for a sync. */
export const HUNG_AFTER_MS = 5_000;
/** Requests pile up behind the write, in memory that other nodes may share. By now their senders have given up. */
const OUTAGE_AFTER_MS = 15_000;

interface DiskWatchOptions {
  readonly journal: { readonly oldestWrite: object | null };
  readonly extents?: { readonly pendingWrite: object | null };
  readonly directory: string;
  readonly timers: Timers;
  readonly logger: Logger;
}

export class DiskWatch {
  /** Called when the node should refuse requests, and with null when it can serve them again. */
  onOutage: (outage: TidemarkError | null) => void = () => undefined;
  readonly #options: DiskWatchOptions;
  readonly #timer: Timer;
  #write: object | null = null;
  #waitedMs = 0;

  constructor(options: DiskWatchOptions) {
    this.#options = options;
    this.#timer = options.timers.every(TICK_MS, () => this.#tick());
  }

  /** How long the disk has been hung, or 0 if it is not. */
  get hungMs(): number {
    return this.#waitedMs >= HUNG_AFTER_MS ? this.#waitedMs : 0;
  }

  stop(): void {
    this.#timer.cancel();
  }

  #tick(): void {
    const { journal, extents, directory, logger } = this.#options;
    const { hungMs } = this;
    const pending = [journal.oldestWrite, extents?.pendingWrite ?? null].filter((write) => write !== null);
    const write = pending.find((one) => one === this.#write) ?? pending[0] ?? null;
    this.#waitedMs = write !== null && write === this.#write ? this.#waitedMs + TICK_MS : 0;
    this.#write = write;
    if (this.hungMs === OUTAGE_AFTER_MS) this.onOutage(new TidemarkError('UNAVAILABLE', 'its disk is hung'));
    if (hungMs >= OUTAGE_AFTER_MS && this.hungMs === 0) this.onOutage(null);
    if (hungMs > 0 && this.hungMs === 0) logger.log('info', 'the disk responds again', { directory, hungMs });
    if (hungMs === 0 && this.hungMs > 0) {
      logger.log(
        'error',
        `the disk is hung: a journal write has not returned for ${HUNG_AFTER_MS / 1_000} s`,
        {
          directory,
          nextStep:
            'Check the disk and the system log. This node acknowledges nothing until the write returns.',
        },
      );
    }
  }
}

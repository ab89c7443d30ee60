/** Runs the collectors of the value files (adapters/value-files/collector.ts), and tells them how busy the node is. */
import { KIB, MIB } from '../../src/base/limits.ts';
import type { Clock, Timer, Timers } from '../../src/env/env.ts';
import { isShort } from '../../src/messages/shortages.ts';
import type { Conditions, Load } from '../adapters/value-files/collector.ts';
import type { SeparatedStore } from '../adapters/value-files/separated-store.ts';
import type { Gauges } from './gauges.ts';
import { Pacer } from './pacer.ts';

const INTERVAL_MS = 5_000;
/** The node is idle while it writes less than this per interval. */
const QUIET_BYTES = 512 * KIB;
/** A rewrite leaves this much disk space to LevelDB, whose failed write would be fatal. */
const RESERVED_BYTES = 16 * MIB;

interface FileCollectionOptions {
  /** The list grows when the store is divided. */
  readonly stores: readonly Pick<SeparatedStore, 'activity' | 'collector' | 'noteSpareBytes'>[];
  readonly gauges: Pick<Gauges, 'disk'>;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly onError: (error: Error) => void;
}

export class FileCollection implements Conditions {
  readonly #options: FileCollectionOptions;
  readonly #ticker: Timer;
  readonly #pacer = new Pacer();
  #isRunning = false;
  #wasQuiet = false;
  #writtenAtTick = 0;
  #operationsAtPause = 0;

  constructor(options: FileCollectionOptions) {
    this.#options = options;
    this.#ticker = options.timers.every(INTERVAL_MS, () => void this.#onTick());
  }

  /** Starts no further pass. Closing the stores ends the running one. */
  stop(): void {
    this.#ticker.cancel();
  }

  load(): Load {
    const { disk } = this.#options.gauges;
    if (disk !== null && isShort(disk)) return 'short';
    return this.#wasQuiet && this.#isQuiet ? 'idle' : 'busy';
  }

  spareBytes(): number {
    return (this.#options.gauges.disk?.freeBytes ?? Number.POSITIVE_INFINITY) - RESERVED_BYTES;
  }

  /** Rests if the store was used since the last step, unless space is short. */
  readonly pause = async (): Promise<void> => {
    const { clock, timers } = this.#options;
    const operations = this.#total('operations');
    const hasRivals = operations !== this.#operationsAtPause && this.load() !== 'short';
    this.#operationsAtPause = operations;
    const restMs = this.#pacer.restMs(clock.now().monotonicMs, hasRivals);
    if (restMs > 0) await new Promise<void>((resolve) => timers.after(restMs, resolve));
  };

  get #isQuiet(): boolean {
    return this.#total('writtenBytes') - this.#writtenAtTick < QUIET_BYTES;
  }

  #total(what: keyof SeparatedStore['activity']): number {
    return this.#options.stores.reduce((sum, { activity }) => sum + activity[what], 0);
  }

  async #onTick(): Promise<void> {
    this.#wasQuiet = this.#isQuiet;
    this.#writtenAtTick = this.#total('writtenBytes');
    for (const store of this.#options.stores) store.noteSpareBytes(this.spareBytes());
    if (this.#isRunning) return;
    this.#isRunning = true;
    try {
      for (const { collector } of this.#options.stores) await collector.deleteDead(this);
      for (const { collector } of this.#options.stores) await collector.rewrite(this);
      this.#isRunning = false;
    } catch (error) {
      this.#options.onError(error as Error);
    }
  }
}

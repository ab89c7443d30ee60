/** Runs the collectors of the value files (adapters/value-files/collector.ts), and tells them how busy the node is. */
import type { ReadFreeSpace } from '../../src/adapters/free-space.ts';
import { MIB } from '../../src/base/limits.ts';
import type { Timer, Timers } from '../../src/env/env.ts';
import { isShort } from '../../src/messages/shortages.ts';
import type { Conditions, Load } from '../adapters/value-files/collector.ts';
import type { SeparatedStore } from '../adapters/value-files/separated-store.ts';
import type { StorageNodeDriver } from './driver.ts';
import type { Gauges } from './gauges.ts';

const INTERVAL_MS = 5_000;
/** A rewrite leaves this much disk space to LevelDB, whose failed write would be fatal. */
const RESERVED_BYTES = 16 * MIB;
/** Uncompressed files may take this share of the rest, because the six nodes of a local cluster have one disk. */
const UNPACKED_SHARE = 1 / 8;

type Store = Pick<SeparatedStore, 'collector' | 'noteSpareBytes'>;

interface FileCollectionOptions {
  /** The list grows when the store is divided. */
  readonly stores: readonly Store[];
  readonly gauges: Pick<Gauges, 'disk'>;
  /** Reads the free space between the gauges' samples, in which other nodes could fill a shared disk. */
  readonly readSpace?: ReadFreeSpace;
  readonly driver: Pick<StorageNodeDriver, 'isIdle' | 'restMs'>;
  readonly timers: Timers;
  readonly onError: (error: Error) => void;
}

export class FileCollection implements Conditions {
  readonly #options: FileCollectionOptions;
  readonly #ticker: Timer;
  #isRunning = false;
  #rewriting: Store['collector'] | null = null;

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
    return this.#options.driver.isIdle ? 'idle' : 'busy';
  }

  async spareBytes(): Promise<number> {
    const { readSpace, gauges } = this.#options;
    return spareBytesOf((await readSpace?.().catch(() => null)) ?? gauges.disk);
  }

  readonly pause = async (): Promise<void> => {
    const { driver, timers } = this.#options;
    const restMs = driver.restMs();
    if (restMs > 0) await new Promise<void>((resolve) => timers.after(restMs, resolve));
  };

  async #onTick(): Promise<void> {
    const { stores, gauges } = this.#options;
    for (const store of stores) store.noteSpareBytes(spareBytesOf(gauges.disk) * UNPACKED_SHARE);
    try {
      if (!this.#isRunning) await this.#runPass();
      // One store's rewrites can take minutes, and the other one's dead files must not wait for them.
      else if (this.#rewriting !== null) await this.#deleteDead();
    } catch (error) {
      this.stop();
      this.#options.onError(error as Error);
    }
  }

  async #runPass(): Promise<void> {
    this.#isRunning = true;
    await this.#deleteDead();
    for (const { collector } of this.#options.stores) {
      this.#rewriting = collector;
      await collector.rewrite(this);
    }
    this.#rewriting = null;
    this.#isRunning = false;
  }

  async #deleteDead(): Promise<void> {
    for (const { collector } of this.#options.stores)
      if (collector !== this.#rewriting) await collector.deleteDead(this);
  }
}

function spareBytesOf(space: { readonly freeBytes: number } | null): number {
  return (space?.freeBytes ?? Number.POSITIVE_INFINITY) - RESERVED_BYTES;
}

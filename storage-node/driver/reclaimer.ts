/**
 * Gives the space of deleted data back to the disk while nothing else is written. As more is written, LevelDB
 * merges the deleted away by itself; when no more comes, it has to be asked. But asked to rewrite a range it
 * does not end while more is written there, and does nothing else meanwhile: its first levels grow until it
 * takes no writes for many seconds (seen during a large import).
 *
 * So: one range at a time, each a few MiB, and only after a quiet moment. Writes that come just then wait for
 * the end of the range (StoreWriter.whileIdle).
 */
import { KIB } from '../../src/base/limits.ts';
import type { KvRange } from '../../src/env/env.ts';
import type { StoreWriter } from './store-writer.ts';

/** It is quiet when less than this was written in so long. */
const QUIET_BYTES = 256 * KIB;
const QUIET_MS = 2_000;
/** Enough for 256 GiB of pages. Under load for so long the oldest have been merged away anyway. */
const MAX_RANGES = 65_536;

export class Reclaimer {
  readonly #reclaim: (range: KvRange) => Promise<void>;
  readonly #storeWriter: Pick<StoreWriter, 'whileIdle'>;
  /** By their keys, oldest first: a range that is added again is compacted once. */
  readonly #ranges = new Map<string, KvRange>();
  #isRunning = false;
  #isQuiet = false;
  #writtenBytes = 0;
  #countedSinceMs = 0;

  constructor(reclaim: (range: KvRange) => Promise<void>, storeWriter: Pick<StoreWriter, 'whileIdle'>) {
    this.#reclaim = reclaim;
    this.#storeWriter = storeWriter;
  }

  add(ranges: readonly KvRange[]): void {
    for (const range of ranges) this.#ranges.set(nameOf(range), range);
    for (const oldest of this.#ranges.keys()) {
      if (this.#ranges.size <= MAX_RANGES) break;
      this.#ranges.delete(oldest);
    }
  }

  noteWritten(sizeBytes: number): void {
    this.#writtenBytes += sizeBytes;
    if (this.#writtenBytes >= QUIET_BYTES) this.#isQuiet = false;
  }

  /** Rejects when the store fails. */
  async onTick(nowMs: number): Promise<void> {
    if (nowMs - this.#countedSinceMs >= QUIET_MS) {
      this.#isQuiet = this.#writtenBytes < QUIET_BYTES;
      this.#writtenBytes = 0;
      this.#countedSinceMs = nowMs;
    }
    const [range] = this.#ranges.values();
    if (range === undefined || !this.#isQuiet || this.#isRunning) return;
    this.#isRunning = true;
    try {
      await this.#storeWriter.whileIdle(() => {
        this.#ranges.delete(nameOf(range));
        return this.#reclaim(range);
      });
    } finally {
      this.#isRunning = false;
    }
  }
}

function nameOf({ gte, lt }: KvRange): string {
  return `${gte.join()}-${lt.join()}`;
}

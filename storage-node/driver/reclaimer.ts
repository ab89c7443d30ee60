/**
 * Reclaims the disk space of deleted data while the node is idle. Under a write load, LevelDB's own
 * compactions remove deleted data; without writes, it has to be asked. But a manual compaction does not
 * finish while writes continue in its range, and it blocks other compactions. LevelDB's first levels then
 * grow until it stalls writes for many seconds (seen during a large import).
 *
 * The reclaimer therefore compacts one range of a few MiB at a time, and only after an idle period. Writes
 * that arrive meanwhile wait for that range to finish (StoreWriter.whileIdle).
 */
import { KIB } from '../../src/base/limits.ts';
import type { KvRange } from '../../src/env/env.ts';
import type { StoreWriter } from './store-writer.ts';

/** The node is idle if it wrote less than QUIET_BYTES within QUIET_MS. */
const QUIET_BYTES = 256 * KIB;
const QUIET_MS = 2_000;
/** This covers 256 GiB of pages. After a load that long, LevelDB has compacted the oldest ranges anyway. */
const MAX_RANGES = 65_536;

export class Reclaimer {
  readonly #reclaim: (range: KvRange) => Promise<void>;
  readonly #storeWriter: Pick<StoreWriter, 'whileIdle'>;
  /** The pending ranges by their keys, oldest first. A range that is added twice is compacted once. */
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

  /** Compacts the next range if the node is idle. Rejects if the store fails. */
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

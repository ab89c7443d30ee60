/**
 * Reclaims the disk space of deleted data while the node is idle. Under a write load, LevelDB's own
 * compactions remove deleted data; without writes, it has to be asked. But a manual compaction does not
 * finish while writes continue in its range, and it blocks other compactions. LevelDB's first levels then
 * grow until it stalls writes for many seconds (seen during a large import).
 *
 * The reclaimer therefore compacts one range of a few MiB at a time, and only after an idle period. Writes
 * that arrive meanwhile wait for that range to finish (StoreWriter.whileIdle). A range can take a second, so the
 * reclaimer does not share the pacer of the short steps, but rests in the same proportion.
 */
import type { Clock, KvRange } from '../../src/env/env.ts';
import { REST_PER_WORK, type Rivals } from './pacer.ts';
import type { StoreWriter } from './store-writer.ts';

/** This covers 256 GiB of pages. After a load that long, LevelDB has compacted the oldest ranges anyway. */
const MAX_RANGES = 65_536;

export class Reclaimer {
  readonly #reclaim: (range: KvRange) => Promise<void>;
  readonly #storeWriter: Pick<StoreWriter, 'whileIdle'>;
  readonly #clock: Clock;
  /** The pending ranges by their keys, oldest first. A range that is added twice is compacted once. */
  readonly #ranges = new Map<string, KvRange>();
  #isRunning = false;
  #last = { endedMs: Number.NEGATIVE_INFINITY, tookMs: 0 };

  constructor(
    reclaim: (range: KvRange) => Promise<void>,
    storeWriter: Pick<StoreWriter, 'whileIdle'>,
    clock: Clock,
  ) {
    this.#reclaim = reclaim;
    this.#storeWriter = storeWriter;
    this.#clock = clock;
  }

  add(ranges: readonly KvRange[]): void {
    for (const range of ranges) this.#ranges.set(nameOf(range), range);
    for (const oldest of this.#ranges.keys()) {
      if (this.#ranges.size <= MAX_RANGES) break;
      this.#ranges.delete(oldest);
    }
  }

  /** Compacts the next range, unless it must rest. `rivals` is asked only if one is pending. Rejects if the store fails. */
  async onIdleTick(rivals: () => Rivals): Promise<void> {
    const [range] = this.#ranges.values();
    if (range === undefined || this.#isRunning) return;
    const startedMs = this.#clock.now().monotonicMs;
    if (startedMs - this.#last.endedMs < this.#last.tookMs * REST_PER_WORK[rivals()]) return;
    this.#isRunning = true;
    try {
      await this.#storeWriter.whileIdle(async () => {
        this.#ranges.delete(nameOf(range));
        await this.#reclaim(range);
        const endedMs = this.#clock.now().monotonicMs;
        this.#last = { endedMs, tookMs: endedMs - startedMs };
      });
    } finally {
      this.#isRunning = false;
    }
  }
}

function nameOf({ gte, lt }: KvRange): string {
  return `${gte.join()}-${lt.join()}`;
}

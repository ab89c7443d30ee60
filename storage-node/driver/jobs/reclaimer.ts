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
import type { KvRange } from '../../../src/env/env.ts';
import { REST_PER_WORK } from './pacer.ts';
import type { JobScheduler, Steps } from './scheduler.ts';

/** This covers 256 GiB of pages. After a load that long, LevelDB has compacted the oldest ranges anyway. */
const MAX_RANGES = 65_536;

type Reclaim = (range: KvRange) => Promise<void>;
type Writer = { whileIdle(work: () => Promise<void>): Promise<boolean> };

/** Returns the function that queues ranges. */
export function addReclaimer(
  jobs: JobScheduler,
  reclaim: Reclaim,
  writer: Writer,
): (ranges: readonly KvRange[]) => void {
  /** The pending ranges by their keys, oldest first. A range that is added twice is compacted once. */
  const pending = new Map<string, KvRange>();
  let last = { endedMs: Number.NEGATIVE_INFINITY, tookMs: 0 };
  const isRested = (): boolean => jobs.nowMs - last.endedMs >= last.tookMs * REST_PER_WORK[jobs.rivals()];

  async function* steps(): Steps {
    for (;;) {
      yield () => pending.size > 0 && jobs.idleness.isIdle && isRested();
      await writer.whileIdle(async () => {
        const [name, range] = pending.entries().next().value as [string, KvRange];
        const startedMs = jobs.nowMs;
        pending.delete(name);
        await reclaim(range);
        last = { endedMs: jobs.nowMs, tookMs: jobs.nowMs - startedMs };
      });
    }
  }

  jobs.add(steps(), { blamesStore: true });
  return (ranges) => {
    for (const range of ranges) pending.set(`${range.gte.join()}-${range.lt.join()}`, range);
    for (const oldest of pending.keys()) {
      if (pending.size <= MAX_RANGES) break;
      pending.delete(oldest);
    }
  };
}

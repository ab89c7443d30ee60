/** Checks at the end of a run that no wrong clock has expired history or stamped a volume. */
import type { SimCluster } from '../cluster/cluster.ts';
import { EPOCH_MICROS } from '../world/process.ts';

/** The small jumps of a run may reach most clocks, but they add up to less than this. */
const SLACK_MS = 600_000;

export function checkClocks({ world, oracle, chosen }: SimCluster): void {
  const longestMs = world.nowMs + SLACK_MS;
  for (const volume of oracle.volumes) {
    const runs = oracle.runsOf(volume);
    const { floor = 0, windowMs = 0, dropped = true } = chosen.retentionOf(volume) ?? {};
    if (!dropped && windowMs > longestMs && floor > (runs[0]?.firstLsn ?? floor))
      world.violate('clock', `the history of ${volume} below LSN ${floor} expired within its window`);
    for (const micros of [...runs.map((run) => run.openedAtMicros), oracle.commitTimeOf(volume)]) {
      const afterMs = Math.round((micros - EPOCH_MICROS) / 1_000);
      if (micros > 0 && Math.abs(afterMs) > longestMs)
        world.violate('clock', `${volume} has a timestamp ${afterMs} ms from the start of the run`);
    }
  }
}

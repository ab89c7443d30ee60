/** Runs the collector of the extents' files. A pass deletes all dead files before it rewrites any other. */
import type { FileCollector } from '../../adapters/file-collector.ts';
import type { JobScheduler, Steps } from './scheduler.ts';

/** The default pause between two passes. */
const INTERVAL_MS = 5_000;

export function addFileCollection(
  jobs: JobScheduler,
  collector: FileCollector,
  intervalMs = INTERVAL_MS,
): void {
  async function* passes(): Steps {
    for (;;) {
      yield intervalMs;
      await collector.deleteDead(jobs);
      await collector.rewrite(jobs);
    }
  }

  jobs.add(passes(), { interrupt: () => collector.stop() });
}

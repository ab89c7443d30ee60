/** Runs the collectors of the files beside LevelDB. A pass deletes all dead files before it rewrites any other. */
import type { FileCollector } from '../../adapters/file-collector.ts';
import type { JobScheduler, Steps } from './scheduler.ts';

const INTERVAL_MS = 5_000;

export interface FileCollection {
  /** The list may grow, as it does when the store is divided. */
  readonly collectors: () => readonly FileCollector[];
  /** The pause between two passes. */
  readonly intervalMs?: number;
}

export function addFileCollection(
  jobs: JobScheduler,
  { collectors, intervalMs = INTERVAL_MS }: FileCollection,
): void {
  let rewriting: FileCollector | null = null;

  async function deleteDead(): Promise<void> {
    for (const collector of collectors()) if (collector !== rewriting) await collector.deleteDead(jobs);
  }

  async function* passes(): Steps {
    for (;;) {
      yield intervalMs;
      await deleteDead();
      for (rewriting of collectors()) await rewriting.rewrite(jobs);
      rewriting = null;
    }
  }

  /** One collector's rewrites can take minutes, and the dead files of the others must not wait for them. */
  async function* deletions(): Steps {
    for (;;) {
      yield intervalMs;
      if (rewriting !== null) await deleteDead();
    }
  }

  jobs.add(passes(), { interrupt: () => Promise.all(collectors().map((collector) => collector.stop())) });
  jobs.add(deletions());
}

/**
 * Checks the store's tables while the store is open; tables are immutable, so they can be read alongside
 * LevelDB. It checks one table at a time at a limited rate, periodically and whenever a read has returned
 * data that cannot have been written.
 *
 * A failing table is rechecked a little later, because LevelDB may have been writing or deleting it. It
 * counts as damaged only if it still exists and still fails. LevelDB must not keep using it, so the node
 * restarts in place, which repairs the store (start.ts).
 *
 * Files of extents are in the same list, and fail if they are missing or too short.
 *
 * If the start has deferred the check of the tables, that check comes first, at the same rate.
 *
 * Reads go through the operating system's page cache, so damage under a cached page is found only after that
 * page is evicted.
 */
import type { Logger } from '../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { MIB } from '../../../src/base/limits.ts';
import type { TableFiles } from '../../adapters/leveldb-files/live-tables.ts';
import type { UncheckedTables } from '../../adapters/leveldb-files/unchecked-tables.ts';
import type { JobScheduler, Steps } from './scheduler.ts';

const INTERVAL_MS = 24 * 3_600_000;
/** The rate limit is about a tenth of an idle disk's speed, so that foreground work comes first. */
const BYTES_PER_MS = (32 * MIB) / 1_000;
const SECOND_LOOK_MS = 3_000;

/** The progress of the scrub, as the driver reports it. */
export interface TableChecks {
  readonly checkedBytes: number;
  readonly totalBytes: number;
  readonly isRunning: boolean;
  readonly findings: readonly string[];
  checkSoon(): void;
}

export interface ScrubbedFiles {
  readonly tables: TableFiles;
  /** The tables whose check the start has deferred. */
  readonly unchecked: readonly Pick<UncheckedTables, 'isDone' | 'checkNext'>[];
}

export class TableScrub implements TableChecks {
  checkedBytes = 0;
  totalBytes = 0;
  isRunning = false;
  readonly findings: string[] = [];

  constructor(jobs: JobScheduler, { tables, unchecked }: ScrubbedFiles, logger: Logger) {
    if (unchecked.length > 0) jobs.add(checkDeferred(unchecked, logger), { blamesStore: true });
    jobs.add(this.#steps(jobs, tables, logger));
  }

  checkSoon(): void {
    this.isRunning = true;
  }

  async *#steps(jobs: JobScheduler, tables: TableFiles, logger: Logger): Steps {
    for (;;) {
      const dueMs = jobs.nowMs + INTERVAL_MS;
      yield () => this.isRunning || jobs.nowMs >= dueMs;
      this.isRunning = true;
      const listed = await tables.list().catch((error: Error) => {
        logger.log('warn', 'the tables of the store could not be listed', { error });
        return [];
      });
      this.checkedBytes = 0;
      this.totalBytes = listed.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
      for (const { name, sizeBytes } of listed) {
        yield* this.#check(tables, name);
        this.checkedBytes += sizeBytes;
        yield sizeBytes / BYTES_PER_MS;
      }
      this.isRunning = false;
    }
  }

  async *#check(tables: TableFiles, name: string): Steps {
    const findFault = (): Promise<string | null> =>
      tables.faultOf(name).catch((error: Error) => error.message);
    if ((await findFault()) === null) return;
    yield SECOND_LOOK_MS;
    const fault = await findFault();
    if (fault === null) return;
    this.findings.push(`file ${name}: ${fault} damaged`);
    throw new TidemarkError('CORRUPT', `file ${name} of the store: ${fault} damaged`);
  }
}

async function* checkDeferred(parts: ScrubbedFiles['unchecked'], logger: Logger): Steps {
  for (const tables of parts) while (!tables.isDone) yield (await tables.checkNext()) / BYTES_PER_MS;
  logger.log('info', 'finished the deferred check of the store');
}

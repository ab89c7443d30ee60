/** The main thread's part in the conversion of a volume to the running SQLite (worker/conversion/). */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Logger } from '../../../src/adapters/logger.ts';
import { closing } from '../../../src/base/cleanup.ts';
import type { Engine } from '../api.ts';
import type { ConversionReport } from '../worker-messages.ts';
import { tryQueries } from './queries.ts';

/** Taking the writer lock converts a volume. The answer to a PRAGMA waits until that is durable. */
const CONVERTING_STATEMENTS: readonly string[] = ['BEGIN IMMEDIATE', 'PRAGMA schema_version', 'ROLLBACK'];

/** The busy timeout may be 0. */
const RETRY_MS = 100;

export async function convertVolume(engine: Pick<Engine, 'connect'>): Promise<void> {
  await using connection = closing(
    await engine.connect({ readonly: false, isInternal: true, obeysBlock: true }),
  );
  const statements = CONVERTING_STATEMENTS.map((sql) => ({ sql, args: [] }));
  // A client may hold the lock for a conversion that it will not see to its end.
  const isBusy = async (): Promise<boolean> =>
    (await tryQueries(connection, statements, 'strong'))[0]?.error?.code === 'SQLITE_BUSY';
  while (await isBusy()) await sleep(RETRY_MS, undefined, { ref: false });
}

export function logConversion(
  logger: Pick<Logger, 'log'> | undefined,
  volume: string,
  report: ConversionReport,
): void {
  const { from, to, tables, problems, tookMs } = report;
  logger?.log('info', `converted a volume from SQLite ${from} to ${to}`, {
    volume,
    tables: tables.length,
    tookMs,
  });
  for (const problem of problems)
    logger?.log('warn', `with SQLite ${to}, ${problem}`, {
      volume,
      nextStep: 'Every row was kept. Correct the rows, and then create the index or constraint again.',
    });
}

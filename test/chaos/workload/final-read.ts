/**
 * The final read after the clients have stopped: one strong transaction that reads everything and joins the
 * history, and SQLite's integrity check.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { HistoryRecorder } from '../../checkers/history.ts';
import { Connection } from './connection.ts';
import { brokenBodies, LAST_LOOK, lastLookOperations } from './objects.ts';

/** The attempts go to the compute nodes in turn. One of them works soon after the last fault. */
const ATTEMPTS = 60;
const RETRY_MS = 250;
const TIMEOUT_MS = 60_000;

export interface LookOptions {
  readonly urls: readonly string[];
  readonly recorder: HistoryRecorder;
  /** The keys of all lists and registers that clients used. */
  readonly touched: { readonly lists: Iterable<string>; readonly registers: Iterable<string> };
  readonly report: (violation: string) => void;
}

export async function lookAtEverything(options: LookOptions): Promise<void> {
  for (let attempt = 0; ; attempt += 1) {
    const url = options.urls[attempt % options.urls.length] as string;
    const connection = new Connection({ url, timeoutMs: TIMEOUT_MS });
    try {
      await lookThrough(connection, `last look at ${url}`, options);
      return;
    } catch (error) {
      if (attempt === ATTEMPTS) throw error;
      await sleep(RETRY_MS);
    } finally {
      connection.close();
    }
  }
}

async function lookThrough(
  connection: Connection,
  process: string,
  { recorder, touched, report }: LookOptions,
): Promise<void> {
  const start = { process, session: process, isolation: 'strong', invokedAt: performance.now() } as const;
  const results = await connection.within(connection.db.batch([...LAST_LOOK], 'read'));
  const noted = recorder.begin(start);
  for (const operation of lastLookOperations(results, touched)) noted.did(operation);
  if (connection.lsn !== null) noted.at(connection.lsn);
  noted.end('ok', performance.now());
  const broken = brokenBodies(results);
  if (broken > 0) report(`${broken} rows have a body that differs from what was written`);
  const { rows } = await connection.within(connection.db.execute('PRAGMA integrity_check'));
  for (const row of rows) if (row.integrity_check !== 'ok') report(`integrity: ${row.integrity_check}`);
}

/**
 * Measures a given release of this package in a child process, with its own storage nodes: `node
 * children/release.js SETTINGS`, where SETTINGS is JSON. It sends one message with the results.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { open } from '../../client/open.ts';
import { type Operation, runLoad } from '../load.ts';
import { LibsqlClient } from '../ways/libsql.ts';
import { anyId, fillTable, payload } from '../workloads/rows.ts';
import { sysbench } from '../workloads/sysbench.ts';

export interface ReleaseSettings {
  /** The root directory of a built checkout or an installed package. */
  readonly root: string;
  readonly directory: string;
  readonly warmUpMs: number;
  readonly durationMs: number;
}

/** The results, in operations per second. */
export interface ReleaseMetrics {
  readonly selectsBy32: number;
  readonly commitsBy1: number;
  readonly commitsBy64: number;
  readonly batchesBy32: number;
}

const TABLE = 'bench_release';
const ROWS = 10_000;

const text = process.argv[2];
if (text === undefined) throw new Error('settings are missing');
const { root, directory, warmUpMs, durationMs } = JSON.parse(text) as ReleaseSettings;
const module = (await import(pathToFileURL(join(root, 'dist/client/open.js')).href)) as {
  readonly open: typeof open;
};
const client = await module.open({ directory, concurrency: 0 });
const sql = new LibsqlClient(client);
await fillTable(sql, TABLE, ROWS);
const select: Operation = async () => {
  await sql.run(`SELECT v FROM ${TABLE} WHERE id = ?`, [anyId(ROWS)]);
};
const update: Operation = async () => {
  await sql.run(`UPDATE ${TABLE} SET v = ? WHERE id = ?`, [payload(), anyId(ROWS)]);
};
const batches = sysbench('write-only', 'batch', ROWS);
await batches.prepare(sql);
const batch = batches.operation(sql, 0);
const rate = async (operation: Operation, clients: number): Promise<number> => {
  const operations = Array.from({ length: clients }, () => operation);
  return (await runLoad({ operations, warmUpMs, durationMs })).perSecond;
};
// These runs are a warm-up, because V8 keeps optimizing for a while.
await rate(select, 32);
await rate(batch, 32);
await rate(update, 64);
const metrics: ReleaseMetrics = {
  selectsBy32: await rate(select, 32),
  commitsBy1: await rate(update, 1),
  commitsBy64: await rate(update, 64),
  batchesBy32: await rate(batch, 32),
};
await client.close();
process.send?.(metrics);
process.on('disconnect', () => process.exit());

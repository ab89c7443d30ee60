/**
 * Runs a given release of this package in a child process, with its own storage nodes: `node
 * children/release.js ROOT DIRECTORY`. ROOT is a built checkout or an installed package. The process responds
 * to each phase with its operations per second.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { open } from '../../client/open.ts';
import { type Operation, runLoad } from '../load.ts';
import { LibsqlClient } from '../ways/libsql.ts';
import { anyId, fillTable, payload } from '../workloads/rows.ts';
import { sysbench } from '../workloads/sysbench.ts';

export interface Phase {
  readonly kind: 'select' | 'update' | 'batch';
  readonly clients: number;
  readonly warmUpMs: number;
  readonly durationMs: number;
}

export type ReleaseRequest = Phase | { readonly kind: 'close' };

const TABLE = 'bench_release';
const ROWS = 10_000;

const [root, directory] = process.argv.slice(2);
if (root === undefined || directory === undefined) throw new Error('arguments are missing');
process.on('disconnect', () => process.exit());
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
const operationOf = { select, update, batch: batches.operation(sql, 0) };

/** Operations that end late count too, with their time: commits end in groups, and a short phase may see none end. */
async function rateOf({ kind, clients, warmUpMs, durationMs }: Phase): Promise<number> {
  const operations = Array.from({ length: clients }, () => operationOf[kind]);
  const startMs = performance.now();
  const { allOperations } = await runLoad({ operations, warmUpMs, durationMs });
  return (1_000 * allOperations) / (performance.now() - startMs);
}

process.on('message', async (request: ReleaseRequest) => {
  if (request.kind === 'close') await client.close();
  process.send?.(request.kind === 'close' ? 'closed' : await rateOf(request));
});
process.send?.('ready');

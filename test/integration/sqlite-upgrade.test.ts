/**
 * Moves a running cluster to the newest SQLite. The previous release is today's build at the level before, which runs the
 * previous SQLite. Every way to a state from before the move must give right rows.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { putStamp } from '../../compute-node/engine/database-file/sqlite-stamp.ts';
import { NEWEST_SQLITE } from '../../compute-node/engine/wasm/sqlite-builds.ts';
import { NEWEST_SQLITE_LEVEL } from '../../src/level/levels.ts';
import { buildChanged, releaseAt } from '../support/processes/changed-build.ts';
import { MAIN, RealCluster, STORAGE_NODES } from '../support/processes/real-cluster.ts';

const SCHEMA = `
  CREATE TABLE t (id INTEGER PRIMARY KEY, x TEXT);
  INSERT INTO t VALUES (1, 'inf'), (2, '2023-02-31'), (3, '2023-03-03');
  ALTER TABLE t ADD COLUMN price TEXT DEFAULT 0.00;
  CREATE INDEX by_number ON t (CAST(x AS REAL));
  CREATE INDEX by_price ON t (price);`;
const INFINITE = 'SELECT id, price FROM t WHERE CAST(x AS REAL) = 9e999';

let folder = '';
let cluster: RealCluster;
let isUpgraded = false;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tidemark-old-'));
  const previous = join(await buildChanged(folder, ...releaseAt(NEWEST_SQLITE_LEVEL - 1)), 'cli/main.js');
  cluster = await RealCluster.start({
    separate: [],
    environment: { TIDEMARK_BACKUP: join(folder, 'store'), TIDEMARK_BACKUP_VOLUMES: 'main' },
    releaseOf: () => (isUpgraded ? MAIN : previous),
  });
});
afterAll(async () => {
  await cluster?.destroy();
  await rm(folder, { recursive: true, force: true });
});

async function tidemark(...args: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [MAIN, ...args, '--url', cluster.url()])).stdout;
}

async function rows(volume: string, sql: string, compute = 'compute-1'): Promise<unknown[][]> {
  const db = createClient({ url: `${cluster.url(compute)}/${volume}/` });
  try {
    return (await db.execute(sql)).rows.map((row) => Array.from(row));
  } finally {
    db.close();
  }
}

async function expectWritable(volume: string, compute?: string): Promise<void> {
  expect(await rows(volume, INFINITE, compute), volume).toEqual([[1, '0.00']]);
  await rows(volume, 'DELETE FROM t WHERE id = 1', compute);
  expect(await rows(volume, 'PRAGMA integrity_check', compute), volume).toEqual([['ok']]);
  expect(await rows(volume, 'SELECT DISTINCT price FROM t NOT INDEXED', compute), volume).toEqual([['0.00']]);
}

it('keeps the previous SQLite until `tidemark upgrade`, which converts the open volumes', async () => {
  for (const sql of SCHEMA.split(';').slice(0, -1)) await rows('main', sql);
  await rows('main', 'CREATE SNAPSHOT old');
  await rows('main', 'CREATE CLONE idle');
  await rows('main', 'CREATE CLONE branch');
  await rows('main', 'CREATE CLONE days');
  await rows('main', 'CREATE CLONE salvaged');
  await rows('main', 'CREATE CLONE shop');
  await tidemark('deploy', 'create', 'shop');
  await rows('shop-green', "CREATE INDEX by_day ON t (date(x, 'auto'))");
  await tidemark('deploy', 'follow', 'shop');
  await rows('days', "CREATE UNIQUE INDEX by_day ON t (date(x, 'auto'))");
  await cluster.stop();
  isUpgraded = true;
  await cluster.startAll();
  await cluster.startCompute('compute-2');
  expect(await rows('days', 'SELECT sqlite_version()')).toEqual([['3.54.1']]);

  const newer = join(folder, 'newer.db');
  await tidemark('export', 'idle', newer, '--as-is');
  const bytes = await readFile(newer);
  putStamp(bytes, NEWEST_SQLITE);
  const restored = await fetch(`${cluster.url()}/-/volumes/newer/database?restore=true`, {
    method: 'PUT',
    body: bytes,
  });
  expect(await restored.text()).toContain('Run `tidemark upgrade` first');

  const said = await tidemark('upgrade', '--yes');
  expect(said).toMatch(/\] days: runs SQLite 3\.55\.0; index by_day has lost a UNIQUE/);
  expect(await tidemark('upgrade')).toMatch(/already at level.*\] main: runs SQLite 3\.55\.0/s);
  expect(String(await rows('main', `EXPLAIN QUERY PLAN ${INFINITE}`))).toContain('by_number');
  expect(await cluster.log('compute-1')).toContain('index by_day of table t is no longer UNIQUE');
  await expectWritable('main');
});

it('reads the past on both compute nodes', async () => {
  for (const compute of ['compute-1', 'compute-2'])
    await expect.poll(() => rows('main@old', INFINITE, compute)).toEqual([[1, '0.00']]);
});

it("shows only a client's change in the change stream", async () => {
  const request = get(`${cluster.url()}/-/volumes/main/changes?from=old`);
  const [response] = await once(request, 'response');
  const rowEvents: unknown[] = [];
  for await (const line of createInterface(response)) {
    const event = JSON.parse(line);
    if (event.key !== undefined) rowEvents.push(event);
    if (event.kind === 'delete') break;
  }
  response.destroy();
  expect(rowEvents).toMatchObject([{ kind: 'delete', before: { id: 1, price: '0.00' } }]);
});

it('merges a clone from before the move', async () => {
  await rows('branch', "UPDATE t SET x = 'Inf' WHERE id = 3");
  await tidemark('merge', 'branch', 'main');
  expect(await rows('main', INFINITE)).toEqual([[3, '0.00']]);
  expect(await rows('main', 'PRAGMA integrity_check')).toEqual([['ok']]);
});

it('restores a state from before the move', async () => {
  await tidemark('restore', join(folder, 'store'), 'main@old', 'restored');
  await expectWritable('restored');
});

it('ends a deployment that began before the move', async () => {
  await rows('shop', "UPDATE t SET x = 'Inf' WHERE id = 3");
  await rows('shop', "UPDATE t SET x = '3' WHERE id = 3");
  await tidemark('deploy', 'verify', 'shop');
  await tidemark('deploy', 'switch', 'shop', '--yes');
  const march = "SELECT id FROM t INDEXED BY by_day WHERE date(x, 'auto') = '2023-03-03'";
  expect(await rows('shop', march)).toEqual([[2]]);
  await expectWritable('shop');
});

it('salvages a volume that was never converted', async () => {
  const store = join(folder, 'salvage');
  const nodes = STORAGE_NODES.map((node) => cluster.listEntry(node)).join();
  await promisify(execFile)(process.execPath, [MAIN, 'salvage', '--nodes', nodes, '--to', store]);
  await tidemark('restore', store, 'salvaged', 'from-salvage');
  await expectWritable('from-salvage');
});

it('converts an idle volume, a clone of the past and a volume after its backtrack', async () => {
  await expectWritable('idle', 'compute-2');
  await rows('main', "CREATE CLONE past FROM main AT 'old'");
  await expectWritable('past');
  await rows('main', "BACKTRACK main TO 'old'");
  await expectWritable('main');
});

it('converts a volume after a failover', async () => {
  await rows('main', "CREATE CLONE moved FROM main AT 'old'");
  await rows('moved', 'SELECT 1');
  await cluster.signal('compute-1', 'SIGKILL');
  await expect.poll(() => rows('moved', INFINITE, 'compute-2')).toEqual([[1, '0.00']]);
  await expectWritable('moved', 'compute-2');
});

/** A volume that exceeds the memory cache stays warm in its cache file, on an encrypted cluster, and never goes stale. */
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { openPlainDatabase, type PlainResponses } from '../support/sqlite/plain-sqlite.ts';
import { RealCluster } from '../support/processes/real-cluster.ts';
import { eventually } from '../support/until.ts';

const ROWS = 1_500;
/** The table has about 500 pages, in four protection groups. */
const SETUP = [
  'CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER, pad TEXT)',
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${ROWS}) INSERT INTO t SELECT i, i, 'a secret' || printf('%.1200c', 'x') FROM n`,
];
const SCAN = "SELECT count(*) || ' ' || sum(v * id) FROM t";
const [ONE, TWO] = ['compute-1', 'compute-2'];
/** A scan of a warm volume fetches only the pages that have changed. */
const FEW_PAGES = 20;

let cluster: RealCluster;
let plain: PlainResponses;

beforeAll(async () => {
  plain = await openPlainDatabase();
  const environment = {
    TIDEMARK_ENCRYPTION_KEY: randomBytes(32).toString('base64'),
    TIDEMARK_AUTO_UPGRADE: 'yes',
    TIDEMARK_PAGE_CACHE_BYTES: '256KiB',
    TIDEMARK_TRANSACTION_MEMORY_BYTES: '256KiB',
    TIDEMARK_IDLE_CLOSE_MS: '3000',
  };
  cluster = await RealCluster.start({ pgPages: 128, separate: [], environment });
  await cluster.startCompute(TWO);
  await admin(ONE, 'POST', 'volumes', { name: 'v' });
  await keepOpenAt(ONE);
  for (const sql of SETUP) await write(ONE, sql);
});

afterAll(async () => {
  await keepOpenAt(null);
  await cluster.destroy();
});

async function admin(node: string, method: string, path: string, body?: object) {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${cluster.url(node)}/-/${path}`, {
    method,
    headers,
    body: JSON.stringify(body),
  });
  expect(response.ok, await response.clone().text()).toBe(true);
  return response.json() as Promise<Record<string, never>>;
}

async function execute(node: string, sql: string, volume = 'v') {
  const client = createClient({ url: `${cluster.url(node)}/${volume}/` });
  return client.execute(sql).finally(() => client.close());
}

let stopPings = async () => {};

/** Keeps the volume from closing as idle on `node`, which is or becomes its primary. With null, it may close. */
async function keepOpenAt(node: string | null) {
  await stopPings();
  if (node === null) return;
  await eventually(() => execute(node, 'SELECT 1'));
  let isOver = false;
  const pings = (async () => {
    // A backtrack fails the requests that it interrupts.
    while (!isOver) await Promise.all([execute(node, 'SELECT 1').catch(() => null), sleep(100)]);
  })();
  stopPings = () => {
    isOver = true;
    return pings;
  };
}

async function write(node: string, sql: string) {
  await execute(node, sql);
  expect(plain.run(sql)).toBeNull();
}

async function metric(node: string, name: string) {
  const text = await (await fetch(`${cluster.url(node)}/metrics`)).text();
  const line = text.split('\n').find((found) => found.startsWith(`tidemark_${name} `));
  return line === undefined ? null : Number(line.split(' ').at(-1));
}

const ofVolume = (node: string, name: string) => metric(node, `page_cache_${name}_total{volume="v"}`);
const stored = () =>
  readdirSync(join(cluster.directory, 'cache'), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
const keptFiles = () => stored().filter((path) => path.endsWith('.index')).length;

async function scan(node: string) {
  expect((await execute(node, SCAN)).rows[0]?.[0]).toBe(plain.rows(SCAN)[0]?.[0]);
}

/** Opens the volume on its primary `node`, waits for the file, and expects a scan to be served by it. */
async function expectWarm(node: string) {
  await keepOpenAt(node);
  await expect
    .poll(async () => {
      const { volumes } = await admin(node, 'GET', 'status');
      const all = volumes as unknown as {
        name: string;
        engine: { pageCache: { fileBytes: number } } | null;
      }[];
      return all.find(({ name }) => name === 'v')?.engine?.pageCache.fileBytes;
    })
    .toBeGreaterThan(1_500_000);
  const before = (await ofVolume(node, 'file_hits')) as number;
  await scan(node);
  await expect
    .poll(async () => ((await ofVolume(node, 'file_hits')) as number) - before)
    .toBeGreaterThan(400);
  expect(await ofVolume(node, 'misses')).toBeLessThan(FEW_PAGES);
}

async function untilIdleClose(node: string) {
  await keepOpenAt(null);
  await expect.poll(() => ofVolume(node, 'hits')).toBeNull();
}

it('holds the pages of a large commit, encrypted, and reports its hits', async () => {
  await expectWarm(ONE);
  expect(stored().filter((path) => readFileSync(path).includes('a secret'))).toEqual([]);
  const { statements } = await admin(ONE, 'GET', 'insights?volume=v');
  const all = statements as unknown as { sql: string; pagesFromFile: number }[];
  expect(all.find(({ sql }) => sql.includes('sum('))?.pagesFromFile).toBeGreaterThan(400);
});

it('survives an idle close, without the pages that another primary has changed meanwhile', async () => {
  await untilIdleClose(ONE);
  await write(TWO, 'UPDATE t SET v = -v WHERE id IN (5, 700, 1400)');
  await untilIdleClose(TWO);
  await expectWarm(ONE);
});

it('survives a backtrack, without the pages that it has undone', async () => {
  await admin(ONE, 'POST', 'volumes/v/snapshots', { name: 'before' });
  await execute(ONE, 'UPDATE t SET v = 0 WHERE id IN (100, 900)');
  await execute(ONE, SCAN);
  await admin(ONE, 'POST', 'volumes/v/backtrack', { to: 'before', force: true });
  await scan(ONE);
  await untilIdleClose(ONE);
  await expectWarm(ONE);
});

it('stays with a read replica that becomes the primary', async () => {
  // The replica serves the scans once it has opened.
  await eventually(async () => {
    await scan(TWO);
    expect(await metric(TWO, 'cache_files_bytes')).toBeGreaterThan(1_700_000);
    expect(await ofVolume(TWO, 'file_hits')).toBeGreaterThan(0);
  });
  await write(ONE, 'UPDATE t SET v = v + 1 WHERE id IN (6, 701)');
  await keepOpenAt(null);
  await cluster.signal(ONE, 'SIGKILL');
  await expectWarm(TWO);
});

it('survives a clean restart, and a crash leaves nothing', async () => {
  await keepOpenAt(null);
  await cluster.signal(TWO, 'SIGTERM');
  await cluster.startCompute(ONE);
  expect(await metric(ONE, 'cache_files_bytes')).toBe(0);
  await write(ONE, 'DELETE FROM t WHERE id = 800');
  await cluster.signal(ONE, 'SIGTERM');
  await cluster.startCompute(TWO);
  await expectWarm(TWO);
});

it('goes with its volume, so that a new volume of that name starts empty', async () => {
  await untilIdleClose(TWO);
  await expect.poll(keptFiles).toBe(1);
  await admin(TWO, 'DELETE', 'volumes/v');
  await expect.poll(keptFiles).toBe(0);
  await admin(TWO, 'POST', 'volumes', { name: 'v' });
  await keepOpenAt(TWO);
  plain = await openPlainDatabase();
  for (const sql of [...SETUP, 'UPDATE t SET v = 1']) await write(TWO, sql);
  await scan(TWO);
});

it('can be deleted while it is in use', async () => {
  rmSync(join(cluster.directory, 'cache'), { recursive: true });
  await eventually(async () => {
    await write(TWO, 'UPDATE t SET v = v + 1 WHERE id = 9');
    await scan(TWO);
    expect(Math.max(...stored().map((path) => readFileSync(path).length))).toBeGreaterThan(1_000_000);
  });
  expect(cluster.crashes).toEqual([]);
});

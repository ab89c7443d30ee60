/**
 * The smallest compute node, under a real memory limit, meets four things at once: an absent storage node, an absent
 * backup store, requests that wait behind a long write, and cursors that nobody reads.
 */
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { inParallel } from '../../bench/many-volumes.ts';
import { KIB, MIB } from '../../src/base/limits.ts';
import { postJson, RawWs } from '../support/clients/raw-clients.ts';
import { MemoryCap } from '../support/processes/memory-cap.ts';
import { RealCluster } from '../support/processes/real-cluster.ts';

const LIMIT_MIB = 384;
const VOLUMES = Array.from({ length: 16 }, (_, i) => `customer-${i}`);
const ROUNDS = 3;
const LARGE_WRITE = `REPLACE INTO file VALUES (1, randomblob(${400 * KIB}))`;
const WRITERS = 20;
const INSERTS = 100;
const CURSORS = 200;
const numbers = (count: number) =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})`;

const cap = MemoryCap.create('outage', LIMIT_MIB * MIB);
const sockets: RawWs[] = [];
let cluster: RealCluster;

beforeAll(async () => {
  if (cap === null)
    console.warn(
      'Skipped the real memory limit, because no cgroup can be made here. The node gets --memory-bytes instead.',
    );
  const limited = cap?.command ?? ['env', `TIDEMARK_MEMORY_BYTES=${LIMIT_MIB}MiB`];
  cluster = await RealCluster.start({
    separate: ['az3-b'],
    deadlineFactor: 4,
    commitTimeoutMs: 120_000,
    // In CI the tests' folder is in memory, where files would count against the limit.
    parent: join(import.meta.dirname, '../../build'),
    environment: {
      // As in the image.
      MALLOC_ARENA_MAX: '2',
      TIDEMARK_AUTO_UPGRADE: 'yes',
      TIDEMARK_TEMP_DIR: 'scratch',
      TIDEMARK_BACKUP: 'store/backup',
      TIDEMARK_BACKUP_VOLUMES: 'customer-*',
      TIDEMARK_BACKUP_VERIFY_MS: '0',
      TIDEMARK_BUSY_TIMEOUT_MS: '600000',
    },
    placeOf: (name) => ({ command: name === 'compute-1' ? limited : [] }),
  });
});

afterAll(async () => {
  for (const { webSocket } of sockets) webSocket.terminate();
  await cluster?.destroy();
  cap?.remove();
});

async function run(volume: string, sql: string): Promise<string | undefined> {
  const { status, body } = await postJson(`${cluster.url()}/${volume}/v1/execute`, { stmt: { sql } });
  expect(status, JSON.stringify(body)).toBe(200);
  return body.result.rows[0]?.[0].value;
}

async function connect(volume: string): Promise<RawWs> {
  const socket = await RawWs.open(`${cluster.url().replace('http', 'ws')}/${volume}`);
  sockets.push(socket);
  return socket;
}

async function metric(series: string): Promise<number> {
  const lines = (await (await fetch(`${cluster.url()}/metrics`)).text()).split('\n');
  return Number(lines.find((line) => line.startsWith(`tidemark_${series} `))?.split(' ')[1]);
}

const used = (budget: string) => metric(`budget_used_bytes{budget="${budget}"}`);
const limit = (budget: string) => metric(`budget_limit_bytes{budget="${budget}"}`);
const eachVolume = (work: (name: string) => Promise<unknown>) =>
  inParallel(4, 0, VOLUMES.length, async (i) => void (await work(VOLUMES[i] as string)));
const isBackedUp = async (name: string): Promise<boolean> =>
  (await postJson(`${cluster.url()}/-/volumes/${name}/backup`, {})).body.isCurrent;

it('survives, serves everybody, and catches up afterwards', { timeout: 600_000 }, async () => {
  await eachVolume(async (name) => {
    await postJson(`${cluster.url()}/-/volumes`, { name });
    await run(name, 'CREATE TABLE file(id INTEGER PRIMARY KEY, body)');
    await expect.poll(() => isBackedUp(name), { interval: 250 }).toBe(true);
  });
  await run('main', 'CREATE TABLE document(size)');

  await cluster.signal('az3-b', 'SIGKILL');
  const store = join(cluster.directory, 'store');
  await rename(store, `${store}-away`);
  await writeFile(store, '');
  for (let round = 0; round < ROUNDS; round += 1) await eachVolume((name) => run(name, LARGE_WRITE));

  const reader = await connect(VOLUMES[0] as string);
  const rows = { steps: [{ stmt: { sql: `${numbers(100_000)} SELECT i, hex(zeroblob(1000)) FROM n` } }] };
  for (let id = 0; id < CURSORS; id += 1) {
    await reader.ask({ type: 'open_stream', stream_id: id });
    await reader.ask({ type: 'open_cursor', stream_id: id, cursor_id: id, batch: rows });
  }

  void postJson(`${cluster.url()}/v1/execute`, {
    stmt: { sql: `INSERT INTO document ${numbers(1e15)} SELECT count(*) FROM n` },
  }).catch(() => {});
  const longWrite = async (): Promise<{ id: string } | undefined> => {
    const { statements } = (await (await fetch(`${cluster.url()}/-/statements`)).json()) as {
      statements: { id: string; sql: string }[];
    };
    return statements.find(({ sql }) => sql.includes('count(*)'));
  };
  await expect.poll(longWrite, { interval: 250 }).toBeDefined();
  const writers = await Promise.all(Array.from({ length: WRITERS }, () => connect('main')));
  const args = [{ type: 'text', value: 'x'.repeat(60_000) }];
  for (const writer of writers) {
    await writer.ask({ type: 'open_stream', stream_id: 0 });
    for (let i = 0; i < INSERTS; i += 1)
      writer.post({
        type: 'execute',
        stream_id: 0,
        stmt: { sql: 'INSERT INTO document VALUES (length(?))', args },
      });
  }

  // Near its limit, a node may refuse large values, but no ordinary ones.
  for (let round = 0; round < ROUNDS; round += 1)
    await eachVolume(async (name) => {
      const { body } = await postJson(`${cluster.url()}/${name}/v1/execute`, { stmt: { sql: LARGE_WRITE } });
      expect([undefined, 'SQLITE_NOMEM']).toContain(body.code);
      await run(name, 'REPLACE INTO file VALUES (2, randomblob(100))');
    });
  for (const budget of ['lagging-log', 'backup-backlog']) {
    expect(await used(budget)).toBeLessThanOrEqual(await limit(budget));
    expect(await metric(`budget_shed_bytes_total{budget="${budget}"}`)).toBeGreaterThan(0);
  }
  expect(await used('requests')).toBeGreaterThan(0);
  expect(await used('requests')).toBeLessThanOrEqual(await limit('requests'));
  expect(await metric('backup_failing_volumes')).toBeGreaterThan(0);

  await postJson(`${cluster.url()}/-/statements/${(await longWrite())?.id}/kill`, {});
  for (const writer of writers)
    for (let i = 0; i < INSERTS; i += 1)
      expect(await Promise.race([writer.next(), writer.closed])).toMatchObject({ type: 'response_ok' });
  expect(await run('main', 'SELECT count(*) FROM document')).toBe(String(WRITERS * INSERTS));
  const firstEntries = new Set<string>();
  for (let id = 0; id < CURSORS; id += 1) {
    const { response } = await reader.ask({ type: 'fetch_cursor', cursor_id: id, max_count: 1 });
    firstEntries.add(response.entries[0].error?.code ?? response.entries[0].type);
  }
  // A cursor may find no room for its rows, no free thread in time, or a heap that must not grow at the node's ceiling.
  for (const refusal of ['RESPONSE_TOO_LARGE', 'OVERLOADED', 'SQLITE_NOMEM']) firstEntries.delete(refusal);
  expect([...firstEntries]).toEqual(['step_begin']);
  reader.webSocket.terminate();

  await rm(store);
  await rename(`${store}-away`, store);
  await cluster.startStorage('az3-b');
  await eachVolume((name) => expect.poll(() => isBackedUp(name), { interval: 250 }).toBe(true));
  const redundancy = async () =>
    ((await (await fetch(`${cluster.url()}/-/redundancy`)).json()) as { state: string }).state;
  await expect.poll(redundancy, { interval: 250 }).toBe('complete');
  for (const budget of ['requests', 'results', 'commits', 'lagging-log', 'backup-backlog'])
    await expect.poll(() => used(budget), { interval: 250 }).toBe(0);
  expect(cap?.kills ?? 0).toBe(0);
  expect(cluster.crashes).toEqual([]);
});

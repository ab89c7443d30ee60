/** Each feature starts from a volume that has fallen asleep, in real processes. The tests build on one another. */
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { Topology } from '../../compute-node/monitoring/topology.ts';
import { STORAGE_NODES } from '../support/processes/real-cluster.ts';
import { type RealRegions, startRealRegions } from '../support/processes/real-regions.ts';
import { until } from '../support/until.ts';

const PACKAGE = new URL('../../dist/client/open.js', import.meta.url).href;
const POLL = { interval: 250 };
const ADD = 'UPDATE t SET n = n + 1 RETURNING n';
const READ = 'SELECT n FROM t';
const countTo = (limit: number): string =>
  `WITH RECURSIVE c(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM c WHERE i < ${limit}) SELECT count(*) FROM c, t`;

let regions: RealRegions;
let first: string;
let second: string;

beforeAll(async () => {
  const environment = {
    TIDEMARK_IDLE_SLEEP_MS: '100',
    TIDEMARK_BACKUP: 'backups',
    TIDEMARK_BACKUP_VOLUMES: 'saved',
    TIDEMARK_BALANCE: 'yes',
  };
  regions = await startRealRegions(['us', 'eu'], { deadlineFactor: 3, environment });
  [first, second] = [regions.us.url(), regions.us.url('compute-2')];
  for (const url of [first, second])
    await until(async () => (await admin<Topology>(url, 'topology')).nodes.length === 2, 'two nodes', POLL);
});

afterAll(async () => {
  const errors = await regions.loggedErrors();
  await regions.destroy();
  expect([...regions.us.crashes, ...regions.eu.crashes, ...errors]).toEqual([]);
});

/** Returns the last line of the response. */
async function admin<T>(url: string, path: string, body?: object): Promise<T> {
  const response = await fetch(`${url}/-/${path}`, body && { method: 'POST', body: JSON.stringify(body) });
  const text = (await response.text()).trim();
  const last = JSON.parse(text.split('\n').at(-1) ?? '');
  if (!response.ok || last.error !== undefined) throw new Error(text);
  return last;
}

async function sql(url: string, volume: string, text: string): Promise<unknown> {
  return (await createClient({ url: `${url}/${volume}/` }).execute(text)).rows[0]?.[0];
}

async function metric(url: string, series: string): Promise<number> {
  const lines = (await (await fetch(`${url}/metrics`)).text()).split('\n');
  return Number(lines.find((line) => line.startsWith(`tidemark_${series} `))?.split(' ')[1]);
}

async function allAsleep(urls = [first, second]): Promise<void> {
  for (const url of urls) await until(async () => (await metric(url, 'awake_volumes')) === 0, 'sleep', POLL);
}

const wakes = (urls = [first, second]) => Promise.all(urls.map((url) => metric(url, 'volume_wakes_total')));

async function create(url: string, name: string): Promise<void> {
  await admin(url, 'volumes', { name });
  await sql(url, name, 'CREATE TABLE t AS SELECT 0 AS n');
}

/** Leaves a sleeping volume at the first node. The failover keeps balancing from moving it. */
async function sleeping(name: string): Promise<void> {
  await create(second, name);
  await admin(second, `volumes/${name}/failover`, { to: 'compute-1' });
  expect(await sql(first, name, READ)).toBe(0);
  await allAsleep();
}

it('shows on a read replica what was written while the replica slept', async () => {
  await sleeping('read');
  const readAtReplica = async (expected: number): Promise<void> => {
    const [before = 0] = await wakes([second]);
    const values = new Set<unknown>();
    await until(async () => {
      values.add(await sql(second, 'read', READ));
      return (await metric(second, 'volume_wakes_total')) > before;
    });
    expect([...values]).toEqual([expected]);
  };
  await readAtReplica(0);
  await allAsleep();
  const before = await wakes([second]);
  expect(await sql(second, 'read', ADD)).toBe(1);
  expect(await wakes([second])).toEqual(before);
  await readAtReplica(1);
});

it('runs a long read in a reader thread, and gives the thread up with the next sleep', async () => {
  await allAsleep();
  const readers = (): Promise<number> => metric(first, 'sql_threads{role="reader"}');
  const endless = sql(first, 'read', countTo(1e15)).catch(String);
  await until(async () => (await readers()) > 0, 'a reader', POLL);
  const written = await sql(second, 'read', ADD).catch(String);
  const { statements } = await admin<{ statements: { id: string }[] }>(first, 'statements');
  await admin(first, `statements/${statements[0]?.id}/kill`, {});
  expect(written).toBe(2);
  expect(await endless).toContain('cancelled');
  await until(async () => (await readers()) === 0, 'no reader', POLL);
});

it('reports, backs up, streams and fails over a volume without waking it', async () => {
  await sleeping('saved');
  const before = await wakes();
  const { body } = await fetch(`${second}/-/volumes/saved/changes?snapshot=true`);
  const stream = body!.pipeThrough(new TextDecoderStream()).getReader();
  onTestFinished(() => stream.cancel());
  let events = '';
  const receive = async (n: number): Promise<void> => {
    while (!events.includes(`"after":{"n":${n}}`))
      events += (await stream.read()).value ?? expect.fail(events);
  };
  const backUp = () =>
    until(async () => (await admin<{ isCurrent: boolean }>(first, 'volumes/saved/backup', {})).isCurrent);
  await receive(0);
  await admin(first, 'status');
  await backUp();
  await admin(first, 'volumes/saved/failover', { to: 'compute-2' });
  expect(await wakes()).toEqual(before);

  expect(await sql(first, 'saved', ADD)).toBe(1);
  await receive(1);
  await allAsleep();
  await backUp();
  await admin(second, 'restores', { volume: 'saved', name: 'restored' });
  expect(await sql(second, 'restored', READ)).toBe(1);
});

it('replicates to a secondary region that sleeps, and forwards its writes', async () => {
  const eu = [regions.eu.url(), regions.eu.url('compute-2')] as const;
  await sleeping('global');
  await admin(first, 'global/global', { to: 'eu' });
  for (const url of eu) expect(await sql(url, 'global', READ)).toBe(0);
  await allAsleep([first, ...eu]);
  expect(await sql(eu[1], 'global', ADD)).toBe(1);
  await allAsleep([first, ...eu]);
  await admin(eu[0], 'global/global/switchover', { to: 'eu' });
  for (const url of eu) expect(await sql(url, 'global', READ)).toBe(1);
  expect(await sql(second, 'global', ADD)).toBe(2);
});

it('balances volumes that become busy after a sleep', async () => {
  const names = ['busy-1', 'busy-2', 'busy-3', 'busy-4'];
  for (const name of names) await create(first, name);
  await allAsleep();
  let rounds = 0;
  for (; (await metric(first, 'balancing_moves_total')) === 0; rounds += 1)
    for (const name of names) await sql(first, name, `UPDATE t SET n = n + sign((${countTo(40_000)}))`);
  for (const name of names) expect(await sql(second, name, READ)).toBe(rounds);
});

it('serves open() with one thread for its volumes, also once their primaries have stopped or died', async () => {
  const { open } = (await import(PACKAGE)) as typeof import('../../client/open.ts');
  const nodes = STORAGE_NODES.map((node) => regions.us.listEntry(node)).join();
  await expect(open({ nodes, maxSqlThreads: 0 })).rejects.toThrow('maxSqlThreads');
  const db = await open({
    nodes,
    volume: 'read',
    deadlineFactor: 3,
    maxSqlThreads: 1,
    threadPerVolume: true,
  });
  onTestFinished(() => db.close());
  expect((await db.execute(ADD)).rows[0]?.n).toBe(3);
  await allAsleep();
  await regions.us.signal('compute-1', 'SIGTERM');
  expect(await sql(second, 'read', ADD)).toBe(4);
  await allAsleep([second]);
  await regions.us.signal('compute-2', 'SIGKILL');
  expect((await db.execute(READ)).rows[0]?.n).toBe(4);
  expect((await db.volume('saved').execute(READ)).rows[0]?.n).toBe(1);
  expect((await db.execute(READ)).rows[0]?.n).toBe(4);
});

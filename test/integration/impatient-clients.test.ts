/** Real clients that overload a volume or give up, at a compute node that forwards their requests to the primary. */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { RunningStatement } from '../../compute-node/engine/running-batches.ts';
import { postJson, RawWs } from '../support/clients/raw-clients.ts';
import { RealCluster } from '../support/processes/real-cluster.ts';

const [PRIMARY, FORWARDER] = ['compute-1', 'compute-2'] as const;
const HOLD_MS = 250;
const ARRIVAL_MS = 60;
const INSERT = 'INSERT INTO t VALUES (1)';
const ENDLESS =
  'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) INSERT INTO t SELECT max(i) FROM n';

let cluster: RealCluster;
let volumes = 0;

beforeAll(async () => {
  cluster = await RealCluster.start({ separate: [], environment: { TIDEMARK_BUSY_TIMEOUT_MS: '500' } });
  await cluster.startCompute(FORWARDER);
});

afterAll(async () => {
  const crashes = cluster?.crashes;
  await cluster?.destroy();
  expect(crashes).toEqual([]);
});

async function newVolume() {
  const name = `shop-${++volumes}`;
  await postJson(`${cluster.url(PRIMARY)}/-/volumes`, { name });
  const direct = createClient({ url: `${cluster.url(PRIMARY)}/${name}/` });
  onTestFinished(() => direct.close());
  await direct.execute('CREATE TABLE t (a)');
  const url = `${cluster.url(FORWARDER)}/${name}/`;
  const rowCount = async () => (await direct.execute('SELECT count(*) FROM t')).rows[0]?.[0];
  return { name, url, wsUrl: url.replace('http', 'ws'), rowCount };
}

async function running(): Promise<string[]> {
  const response = await fetch(`${cluster.url(PRIMARY)}/-/statements`);
  return ((await response.json()) as { statements: RunningStatement[] }).statements.map(({ sql }) => sql);
}

/** Starts attempts at four times the capacity, and returns the first refusal. */
async function firstRefusal<T>(attempt: () => Promise<T | null>): Promise<T> {
  const refusals: T[] = [];
  const attempts: Promise<unknown>[] = [];
  for (; refusals.length === 0; await sleep(ARRIVAL_MS))
    attempts.push(attempt().then((refusal) => refusal !== null && refusals.push(refusal)));
  await Promise.all(attempts);
  return refusals[0] as T;
}

it('refuses transactions over HTTP with Retry-After, and counts them', async () => {
  const { name, url } = await newVolume();
  const pipeline = async (baton: string | null, request: object) => {
    const body = JSON.stringify({ baton, requests: [request] });
    const response = await fetch(`${url}v2/pipeline`, { method: 'POST', body });
    const json = (await response.json()) as { baton: string; results: { error?: { code: string } }[] };
    return { baton: json.baton, error: json.results[0]?.error, retry: response.headers.get('retry-after') };
  };
  const refusal = await firstRefusal(async () => {
    const begin = { type: 'execute', stmt: { sql: 'BEGIN IMMEDIATE' } };
    const begun = await pipeline(null, begin);
    if (begun.error?.code === 'OVERLOADED') return begun;
    if (begun.error === undefined) await sleep(HOLD_MS);
    await pipeline(begun.baton, { type: 'close' });
    return null;
  });
  expect(refusal).toMatchObject({
    retry: '1',
    error: { message: expect.stringContaining('nothing was written') },
  });
  const rest = await pipeline(refusal.baton, { type: 'execute', stmt: { sql: INSERT } });
  expect(rest.error?.code).toBe('TRANSACTION_LOST');
  const metrics = async () => (await fetch(`${cluster.url(PRIMARY)}/metrics`)).text();
  await expect.poll(metrics).toMatch(new RegExp(`overload_refusals_total{volume="${name}"} [1-9]`));
});

it('names the overload to a WebSocket, to a cursor and to the native client', async () => {
  const { url, wsUrl } = await newVolume();
  const client = createClient({ url: wsUrl, concurrency: 10_000 });
  const messages = new Set<string>();
  const hold = async (): Promise<void> => {
    const transaction = await client.transaction('write');
    await transaction.execute(INSERT).then(
      () => sleep(HOLD_MS),
      (error: Error) => messages.add(error.message),
    );
    transaction.close();
  };
  const load = setInterval(() => hold().catch(() => undefined), ARRIVAL_MS);
  onTestFinished(() => {
    clearInterval(load);
    client.close();
  });
  // The native client blocks its process.
  const program = `const db = new (require('libsql'))('${url}');
    for (;;) try { db.prepare('${INSERT} RETURNING a').all(); } catch (error) { if (!/locked/.test(error.message)) throw error; }`;
  const child = promisify(execFile)(process.execPath, ['-e', program]);
  onTestFinished(() => void child.child.kill());
  const native = child.catch(({ stderr }) => stderr);
  const body = JSON.stringify({ batch: { steps: [{ stmt: { sql: INSERT } }] } });
  const cursor = await firstRefusal(async () => {
    const response = await fetch(`${url}v3/cursor`, { method: 'POST', body });
    const last = JSON.parse((await response.text()).trimEnd().split('\n').at(-1) ?? '');
    return last.error?.code === 'OVERLOADED' ? [last.type, response.headers.get('retry-after')] : null;
  });
  expect(cursor).toEqual(['error', '1']);
  expect(await native).toMatch(/more writes than it can run.*OVERLOADED/);
  expect([...messages].join()).toMatch(/OVERLOADED.*nothing was written/);
});

it.each(['', 'v1/execute', 'v1/batch', 'v2/pipeline', 'v3/cursor', 'WebSocket'])(
  "stops the running and the waiting statement of clients that have left '%s'",
  async (path) => {
    const { url, wsUrl, rowCount } = await newVolume();
    const send = async (sql: string): Promise<() => void> => {
      const stmt = { sql };
      if (path === 'WebSocket') {
        const socket = await RawWs.open(wsUrl);
        for (const type of ['open_stream', 'execute', 'close_stream'])
          socket.post({ type, stream_id: 1, stmt });
        return () => socket.webSocket.terminate();
      }
      const requests = [{ type: 'execute', stmt }];
      const body = JSON.stringify({ stmt, statements: [sql], batch: { steps: [{ stmt }] }, requests });
      const stopper = new AbortController();
      fetch(url + path, { method: 'POST', body, signal: stopper.signal })
        .then((response) => response.text())
        .catch(() => null);
      return () => stopper.abort();
    };
    const leaveRunning = await send(ENDLESS);
    await expect.poll(running).toHaveLength(1);
    const leaveWaiting = await send(ENDLESS);
    await expect.poll(running).toHaveLength(2);
    leaveWaiting();
    leaveRunning();
    await expect.poll(running).toEqual([]);
    expect(await rowCount()).toBe(0);
  },
);

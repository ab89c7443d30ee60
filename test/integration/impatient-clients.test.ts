/** Real clients that give up, at a compute node that forwards their requests to the primary. */
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { RunningStatement } from '../../compute-node/engine/running-batches.ts';
import { postJson, RawWs } from '../support/clients/hrana-server.ts';
import { RealCluster } from '../support/processes/real-cluster.ts';

const [PRIMARY, FORWARDER] = ['compute-1', 'compute-2'] as const;
/** Long enough that the wait is in the primary, even on a slow machine. */
const PATIENCE_MS = 2_000;
const HOLD_MS = 250;
const ARRIVAL_MS = 60;
const INSERT = 'INSERT INTO t VALUES (1)';
const ENDLESS =
  'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) INSERT INTO t SELECT max(i) FROM n';

let cluster: RealCluster;
let volumes = 0;

beforeAll(async () => {
  cluster = await RealCluster.start({ separate: [] });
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
  const pipeline = async (baton: string | null, request: object, signal: AbortSignal | null) => {
    const body = JSON.stringify({ baton, requests: [request] });
    const response = await fetch(`${url}v2/pipeline`, { method: 'POST', body, signal });
    const json = (await response.json()) as { baton: string; results: { error?: { code: string } }[] };
    return { baton: json.baton, error: json.results[0]?.error, retry: response.headers.get('retry-after') };
  };
  const refusal = await firstRefusal(async () => {
    const begin = { type: 'execute', stmt: { sql: 'BEGIN IMMEDIATE' } };
    const begun = await pipeline(null, begin, AbortSignal.timeout(PATIENCE_MS)).catch(() => null);
    if (begun === null || begun.error?.code === 'OVERLOADED') return begun;
    await sleep(HOLD_MS);
    await pipeline(begun.baton, { type: 'close' }, null);
    return null;
  });
  expect(refusal).toMatchObject({
    retry: '1',
    error: { message: expect.stringContaining('nothing was written') },
  });
  const rest = await pipeline(refusal.baton, { type: 'execute', stmt: { sql: INSERT } }, null);
  expect(rest.error?.code).toBe('TRANSACTION_LOST');
  const metrics = async () => (await fetch(`${cluster.url(PRIMARY)}/metrics`)).text();
  await expect.poll(metrics).toMatch(new RegExp(`overload_refusals_total{volume="${name}"} [1-9]`));
});

it('refuses transactions on a WebSocket whose client closes those that wait too long', async () => {
  const client = createClient({ url: (await newVolume()).wsUrl, concurrency: 10_000 });
  onTestFinished(() => client.close());
  const refusal = await firstRefusal(async () => {
    const transaction = await client.transaction('write');
    const timer = setTimeout(() => transaction.close(), PATIENCE_MS);
    const error = await transaction.execute(INSERT).then(
      () => null,
      (error: Error & { code: string }) => error,
    );
    clearTimeout(timer);
    if (error === null && !transaction.closed) await sleep(HOLD_MS);
    transaction.close();
    return error?.code === 'OVERLOADED' ? error : null;
  });
  expect(refusal.message).toContain('nothing was written');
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

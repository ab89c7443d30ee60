/** Commits inside spans on a real cluster: through a second compute node, stopped midway, and in a backup. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type Client, createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { RunningStatement } from '../../compute-node/engine/running-batches.ts';
import { MAIN, RealCluster, SHARED_PROCESS } from '../support/processes/real-cluster.ts';
import { untilTruthy } from '../support/until.ts';

const ROWS = 12_000;
/** This commit is twice as large as what a writer may have in flight, so it cannot end while storage is paused. */
const REWRITE = 'UPDATE event SET amount = amount + 1, note = randomblob(6000)';
const NODES = ['compute-1', 'compute-2'] as const;

let cluster: RealCluster;
let clients: Client[];

beforeAll(async () => {
  const environment = {
    TIDEMARK_TRANSACTION_MEMORY_BYTES: '256KiB',
    TIDEMARK_PAGE_CACHE_BYTES: '32MiB',
    TIDEMARK_BACKUP: 'store',
  };
  cluster = await RealCluster.start({ separate: [], pgPages: 8_000, environment });
  await cluster.startCompute('compute-2');
  clients = NODES.map((node) => createClient({ url: cluster.url(node) }));
  await clients[0]?.executeMultiple(`CREATE TABLE event (id INTEGER PRIMARY KEY, amount, note);
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${ROWS}) INSERT INTO event SELECT i, 0, zeroblob(200) FROM n`);
});

afterAll(async () => {
  for (const client of clients) client.close();
  await cluster.destroy();
  expect(cluster.crashes).toEqual([]);
});

async function tidemark(...args: string[]): Promise<string> {
  const env = { ...process.env, TIDEMARK_URL: cluster.url('compute-2') };
  return (await promisify(execFile)(process.execPath, [MAIN, ...args], { cwd: cluster.directory, env }))
    .stdout;
}

/** Returns the one amount that all rows have. */
async function amountAt(client: Client | undefined): Promise<number> {
  const [row] = (await client?.execute('SELECT count(*), min(amount), max(amount) FROM event'))?.rows ?? [];
  expect([row?.[0], row?.[1]]).toEqual([ROWS, row?.[2]]);
  return Number(row?.[1]);
}

/**
 * Starts the rewrite, and resolves when a part of it is sent. The storage nodes are then paused, so the commit
 * cannot end. The outcome is an error code, or null.
 */
async function sending(): Promise<{ id: string; outcome: Promise<string | null> }> {
  const outcome = (clients[0] as Client).execute(REWRITE).then(
    () => null,
    (error: { code: string }) => error.code,
  );
  const { id } = await untilTruthy(
    async () => {
      const response = await fetch(`${cluster.url()}/-/statements`);
      const { statements } = (await response.json()) as { statements: RunningStatement[] };
      return statements.find(({ commit }) => (commit?.sentPages ?? 0) > 0);
    },
    { interval: 5 },
  );
  await cluster.signal(SHARED_PROCESS, 'SIGSTOP');
  return { id, outcome };
}

it('is whole on both compute nodes, in the change stream and in the past', async () => {
  expect(await amountAt(clients[1])).toBe(0);
  await clients[1]?.executeMultiple(
    'CREATE SNAPSHOT before; UPDATE event SET amount = 1; CREATE INDEX by_amount ON event (amount, id)',
  );
  for (const client of clients) expect(await amountAt(client)).toBe(1);
  expect(await tidemark('log', 'main', '--limit', '2')).toContain('12,000');
  expect(await tidemark('sql', 'main@before', '--csv', '-e', 'SELECT sum(amount) AS sum FROM event')).toMatch(
    /^sum\r?\n0/,
  );
});

it('leaves nothing when an operator kills it', async () => {
  const { id, outcome } = await sending();
  await fetch(`${cluster.url()}/-/statements/${id}/kill`, { method: 'POST' });
  expect(await outcome).toBe('KILLED');
  await cluster.signal(SHARED_PROCESS, 'SIGCONT');
  for (const client of clients) expect(await amountAt(client)).toBe(1);
});

it('leaves nothing when its compute node dies, and the backup has no gap', async () => {
  const { outcome } = await sending();
  await cluster.signal('compute-1', 'SIGKILL');
  await cluster.signal(SHARED_PROCESS, 'SIGCONT');
  await outcome;
  expect(await amountAt(clients[1])).toBe(1);
  await clients[1]?.executeMultiple('UPDATE event SET amount = 2');
  expect(await tidemark('backup', 'verify')).toBe('main: restored and checked\n');
  await tidemark('restore', 'store', 'main', '--file', 'restored.db');
  const restored = createClient({ url: `file:${join(cluster.directory, 'restored.db')}` });
  clients.push(restored);
  expect(await amountAt(restored)).toBe(2);
  for (const node of NODES) expect(await cluster.log(node)).not.toContain('the backup has a gap');
});

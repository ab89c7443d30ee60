/** Blocks and protection, through two compute node processes. The first is the primary of `main`. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { type Client, createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';
import {
  BATCH,
  callGrpc,
  executeBody,
  EXECUTE,
  HELLO,
  positionBody,
} from '../../../support/clients/replica-requests.ts';

const NODES = ['compute-1', 'compute-2'] as const;
const REASON = 'unpaid: 12 € <b>';
const BLOCKED = { code: 'VOLUME_BLOCKED', message: expect.stringContaining(REASON) };
const PROTECTED = { code: 'VOLUME_PROTECTED' };
const INSERT = 'INSERT INTO t VALUES (NULL)';
let cluster: RealCluster;

function send(route: string, body?: object, node: string = NODES[1]): Promise<Response> {
  const [method = '', path] = route.split(' ');
  const headers = { 'content-type': 'application/json' };
  return fetch(cluster.url(node) + path, { method, headers, body: body ? JSON.stringify(body) : null });
}

const json = async (route: string, body?: object): Promise<unknown> => (await send(route, body)).json();

async function ok(route: string, body?: object): Promise<void> {
  const response = await send(route, body);
  expect(response.ok, await response.text()).toBe(true);
}

const restrict = (change: object, name = 'main') => ok(`PUT /-/volumes/${name}/restrictions`, change);
const unblock = () => restrict({ blockReads: false, blockWrites: false });

async function tidemark(...args: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [MAIN, ...args, '--url', cluster.url()])).stdout;
}

function connect(node: string, path = 'main', scheme = 'http'): Client {
  const client = createClient({ url: `${cluster.url(node).replace('http', scheme)}/${path}/` });
  onTestFinished(() => client.close());
  return client;
}

const countOf = async (client: Client) => (await client.execute('SELECT count(*) AS n FROM t')).rows[0]?.n;

beforeAll(async () => {
  cluster = await RealCluster.start({ separate: [], deadlineFactor: 4 });
  await cluster.startCompute(NODES[1]);
  const client = createClient({ url: cluster.url() });
  await client.executeMultiple(
    `CREATE TABLE t (id INTEGER PRIMARY KEY); ${INSERT}; CREATE SNAPSHOT s; CREATE CLONE other`,
  );
  client.close();
});

afterAll(() => cluster?.destroy());

it('refuses every write, ends open transactions whole, and serves reads', async () => {
  const clients = NODES.flatMap((node) => [connect(node), connect(node, 'main', 'ws')]);
  const open = await connect(NODES[1], 'main', 'ws').transaction('write');
  await open.execute(INSERT);
  await restrict({ blockWrites: true, blockReason: REASON });
  for (const client of clients) {
    await expect(client.execute(INSERT)).rejects.toMatchObject(BLOCKED);
    await expect(client.batch([INSERT], 'write')).rejects.toMatchObject(BLOCKED);
    expect(await countOf(client)).toBe(1);
  }
  for (const sql of ["BACKTRACK main TO 's'", 'DROP SNAPSHOT s OF main'])
    await expect(connect(NODES[1], 'other').execute(sql)).rejects.toMatchObject(BLOCKED);
  expect(await json('POST /-/merge', { from: 'other', into: 'main' })).toMatchObject(BLOCKED);
  await ok('POST /-/clones', { source: 'main', name: 'copy' });
  await connect(NODES[0], 'copy').execute(INSERT);

  await unblock();
  await clients[3]!.execute(INSERT);
  await expect(open.execute(INSERT)).rejects.toMatchObject(BLOCKED);
  await expect(open.commit()).rejects.toThrow();
  expect(await countOf(clients[0]!)).toBe(2);
});

it('refuses reads on every path, and stops those that are running', async () => {
  const clients = NODES.flatMap((node) =>
    ['main', 'main@s', 'main~read'].flatMap((path) => [connect(node, path), connect(node, path, 'ws')]),
  );
  for (const client of clients) await countOf(client);
  const sql =
    'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT hex(zeroblob(5000)) FROM n';
  const cursor = { baton: null, batch: { steps: [{ stmt: { sql } }] } };
  const running = await Promise.all(
    NODES.flatMap((node) => [
      send('GET /-/volumes/main/changes', undefined, node),
      send('POST /main/v3/cursor', cursor, node),
    ]),
  );
  const pipeline = (baton: unknown, ...statements: string[]) =>
    json('POST /main/v2/pipeline', {
      baton,
      requests: statements.map((sql) => ({ type: 'execute', stmt: { sql } })),
    });
  const { baton } = (await pipeline(null, 'BEGIN', INSERT)) as { baton: string };
  await restrict({ blockReads: true, blockReason: REASON });
  expect(await pipeline(baton, 'COMMIT', 'ROLLBACK')).toMatchObject({
    results: [{ error: BLOCKED }, { type: 'ok' }],
  });
  for (const response of running) expect((await response.text()).slice(-500)).toContain(REASON);
  for (const client of clients) await expect(countOf(client)).rejects.toMatchObject(BLOCKED);
  expect(await json('GET /main/dump')).toMatchObject(BLOCKED);
  expect(await json('POST /main/v1/execute', { stmt: { sql: 'SELECT 1' } })).toMatchObject(BLOCKED);
  expect(await json('POST /-/diff', { from: 'other', to: 'main@s' })).toMatchObject(BLOCKED);
  for (const statement of ['CREATE CLONE leak FROM main', 'CREATE SNAPSHOT leak OF main'])
    await expect(connect(NODES[1], 'other').execute(statement)).rejects.toMatchObject(BLOCKED);
  const url = `${cluster.url(NODES[1])}/main`;
  // The client would retry a refused handshake for 100 seconds.
  expect((await callGrpc(`${url}/${HELLO}`, positionBody(0))).messages).toHaveLength(1);
  expect((await callGrpc(`${url}/${BATCH}`, positionBody(0))).error).toContain(REASON);
  const executed = await callGrpc(`${url}/${EXECUTE}`, executeBody(crypto.randomUUID(), [INSERT]));
  expect(executed.messages.join()).toContain(REASON);
  expect(await (await send('GET /-/volumes/main/database')).text()).toMatch(/^SQLite format 3/);

  expect(JSON.parse(await tidemark('unblock', 'main', '--json'))).toMatchObject({ blockReason: null });
  for (const client of clients) await countOf(client);
});

it('keeps a protected volume, and drops a blocked one without blocking its successor', async () => {
  const reset = { source: 'main', name: 'other', reset: true };
  await tidemark('protect', 'other');
  expect(await json('DELETE /-/volumes/other?force=true')).toMatchObject(PROTECTED);
  expect(await json('POST /-/clones', reset)).toMatchObject(PROTECTED);
  await expect(connect(NODES[0]).execute('DROP VOLUME other')).rejects.toMatchObject(PROTECTED);
  await ok('POST /-/deployments/other', {});
  await restrict({ deleteProtection: true }, 'other-green');
  expect(await json('POST /-/deployments/other/finish', { force: true })).toMatchObject(PROTECTED);
  await restrict({ deleteProtection: false }, 'other-green');
  await restrict({ deleteProtection: false, blockReads: true, blockReason: REASON }, 'other');
  await ok('POST /-/deployments/other/finish', {});
  expect(await json('POST /-/clones', reset)).toMatchObject(BLOCKED);
  await ok('DELETE /-/volumes/other?force=true');
  await ok('POST /-/clones', { source: 'main', name: 'other' });
  for (const node of NODES) await connect(node, 'other').execute(INSERT);
});

it('holds after a failover and a restart', async () => {
  expect(await tidemark('block', 'main', '--writes', '--reason', REASON)).toContain(`for writes: ${REASON}`);
  await ok('POST /-/volumes/main/failover', {});
  await expect(connect(NODES[0]).execute(INSERT)).rejects.toMatchObject(BLOCKED);
  for (const node of NODES) await cluster.signal(node, 'SIGKILL');
  await cluster.startCompute(NODES[1]);
  await expect(connect(NODES[1]).execute(INSERT)).rejects.toMatchObject(BLOCKED);
});

/** Usage through two compute node processes. The oracle is the sum of what the clients were told. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import type { UsagePage, UsageReport } from '../../../../compute-node/features/tenants/usage/usage.ts';
import { MAIN, RealCluster, STORAGE_NODES } from '../../../support/processes/real-cluster.ts';
import { callGrpc, EXECUTE, executeBody } from '../../../support/clients/replica-requests.ts';
import { eventually, until } from '../../../support/until.ts';

const [ONE, TWO] = ['compute-1', 'compute-2'] as const;
/** The default range would change if the month ended during the test. */
const FROM = '2020-01-01';
const SCAN = 'SELECT count(x) FROM t';
const GROW = 'INSERT INTO t VALUES (zeroblob(20000)), (1)';
const told = new Map<string, { rowsRead: number; rowsWritten: number; statements: number }>();
let cluster: RealCluster;

async function send(route: string, body?: object, node: string = ONE): Promise<Response> {
  const [method = '', path] = route.split(' ');
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(cluster.url(node) + path, {
    method,
    headers,
    body: body ? JSON.stringify(body) : null,
  });
  if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
  return response;
}

function tell(name: string, read: number, written: number, count = 1): void {
  const { rowsRead = 0, rowsWritten = 0, statements = 0 } = told.get(name) ?? {};
  told.set(name, {
    rowsRead: rowsRead + read,
    rowsWritten: rowsWritten + written,
    statements: statements + count,
  });
}

/** Returns the first value of the result. */
async function sql(path: string, text: string, node: string = ONE): Promise<number> {
  const response = await send(`POST /${path}/v1/execute`, { stmt: { sql: text } }, node);
  const { result } = (await response.json()) as {
    result: { rows_read: number; rows_written: number; rows: { value: string }[][] };
  };
  tell(path.replace(/[@~].*/, ''), result.rows_read, result.rows_written);
  return Number(result.rows[0]?.[0]?.value);
}

const sizeOf = async (name: string) => 4_096 * (await sql(name, 'PRAGMA page_count'));
const reportOf = async (name: string, query = '') =>
  (await (await send(`GET /-/volumes/${name}/usage?from=${FROM}${query}`)).json()) as UsageReport;
const run = async (...args: string[]) => (await promisify(execFile)(process.execPath, args)).stdout;

function totalOf(name: string, query = ''): Promise<UsageReport['total']> {
  return eventually(async () => {
    const { missingNodes, total } = await reportOf(name, query);
    expect(missingNodes).toEqual([]);
    return total;
  });
}

async function expectExact(name: string): Promise<void> {
  const storageBytes = await sizeOf(name);
  expect(await totalOf(name)).toEqual({ ...told.get(name), storageBytes });
}

beforeAll(async () => {
  cluster = await RealCluster.start({ separate: [] });
  await sql('main', 'CREATE TABLE t (x)');
  await sql('main', GROW);
  await send('POST /-/volumes/main/snapshots', { name: 's' });
  await cluster.startCompute(TWO);
});

afterAll(() => cluster?.destroy());

it('counts what clients ran on every path, and not what Tidemark ran', async () => {
  for (const node of [ONE, TWO]) {
    await sql('main', GROW, node);
    for (const path of ['main', 'main~read', 'main@s']) await sql(path, SCAN, node);
    await sql('main', `/* tidemark:internal */ ${SCAN}`, node);
    const requests = [{ type: 'sequence', sql: `${GROW}; ${SCAN}; SELECT missing` }, { type: 'close' }];
    await send('POST /main/v2/pipeline', { requests }, node);
    tell('main', await sql('main', SCAN), 2, 2);
    await callGrpc(`${cluster.url(node)}/${EXECUTE}`, executeBody(node, ['INSERT INTO t VALUES (1)']));
    tell('main', 0, 1);
  }
  await (await send('GET /-/volumes/main/database')).arrayBuffer();
  await expectExact('main');
});

it('knows the size of an unopened clone and import, and counts a dump', async () => {
  await send('POST /-/clones', { source: 'main', name: 'acme' }, TWO);
  const body = await (await send('GET /-/volumes/main/database')).arrayBuffer();
  const headers = { 'content-type': 'application/octet-stream' };
  await (await fetch(`${cluster.url()}/-/volumes/loaded/database`, { method: 'PUT', headers, body })).text();
  const unused = { storageBytes: await sizeOf('main'), statements: 0, lastUsedAtMs: null };
  await expect
    .poll(async () => (await send('GET /-/volumes?limit=2')).json())
    .toMatchObject({ volumes: ['acme', 'loaded'].map((name) => ({ name, ...unused })) });
  await (await send('GET /loaded/dump')).text();
  expect((await totalOf('loaded')).rowsRead).toBeGreaterThanOrEqual(await sql('main', SCAN));
});

it('follows a tenant through resets and a switch, and keeps its last bill from the next one', async () => {
  for (let round = 0; round < 2; round += 1) {
    for (const node of [ONE, TWO]) await sql('acme', GROW, node);
    await send('POST /-/clones', { source: 'main', name: 'acme', reset: true });
  }
  await expectExact('acme');
  for (const step of ['', '/follow', '/verify', '/switch', '/finish'])
    expect(await (await send(`POST /-/deployments/acme${step}`, {})).text()).not.toContain('"error":{');
  await sql('acme', GROW, TWO);
  await expectExact('acme');

  const { tenantId } = await reportOf('acme');
  await sql('acme', GROW, TWO);
  const last = { storageBytes: await sizeOf('acme'), ...told.get('acme') };
  await send('DELETE /-/volumes/acme?force=true');
  await expect(reportOf('acme')).rejects.toThrow('404');
  told.delete('acme');
  await send('POST /-/clones', { source: 'main', name: 'acme' });
  for (const node of [ONE, TWO]) await sql('acme', SCAN, node);
  await expectExact('acme');
  expect(await totalOf('acme', `&tenant=${tenantId}`)).toEqual(last);
  expect(
    JSON.parse(await run(MAIN, 'usage', 'a*e', '--from', FROM, '--json', '--url', cluster.url())),
  ).toMatchObject([
    { name: 'acme', state: 'dropped', tenantId, ...last },
    { name: 'acme', state: 'live', ...told.get('acme') },
  ]);
});

it("leaves Tidemark's own volumes out of a pattern, also after their drop", async () => {
  for (const name of ['acme-live', 'acme-gone', 'acme-adopted'])
    await send('POST /-/clones', { source: 'main', name, purpose: 'scratch', expiresInMs: 3_600_000 });
  await send('PUT /-/volumes/acme-adopted/expiry', { expiresInMs: null });
  for (const name of ['acme-gone', 'acme-adopted']) await send(`DELETE /-/volumes/${name}`);
  const namesOf = async (query: string) => {
    const page = (await (await send(`GET /-/usage?from=${FROM}&pattern=${query}`)).json()) as UsagePage;
    return page.volumes.map(({ name }) => name.slice('acme-'.length)).sort();
  };
  expect(await namesOf('acme-*&all=true')).toEqual(['adopted', 'gone', 'green', 'live', 'old']);
  expect(await namesOf('acme-*')).toEqual(['adopted']);
  expect(await namesOf('acme-gone')).toEqual(['gone']);
});

it('counts the rows of a failed script, a restore and a merge', async () => {
  await send('POST /-/volumes', { name: 'rows' });
  await sql('rows', 'CREATE TABLE t (x INTEGER PRIMARY KEY)');
  const script = 'INSERT OR FAIL INTO t SELECT value % 500 FROM generate_series(1, 501)';
  await send(
    'POST /rows/v2/pipeline',
    { requests: [{ type: 'sequence', sql: script }, { type: 'close' }] },
    TWO,
  );
  tell('rows', 500, 500);
  await send('POST /-/volumes/rows/snapshots', { name: 's' });
  await sql('rows', 'DELETE FROM t WHERE x < 200');
  await send('POST /-/restore-rows', { from: 'rows@s', select: 'SELECT * FROM t' }, TWO);
  tell('rows', 500, 200);
  await send('POST /-/clones', { source: 'rows', name: 'rows-clone' });
  await sql('rows-clone', 'INSERT INTO t VALUES (-1), (-2)');
  await send('POST /-/merge', { from: 'rows-clone', into: 'rows' });
  tell('rows', 2, 2);
  await expectExact('rows');
});

it.each([
  ['http', ONE, ''],
  ['http', TWO, ''],
  ['ws', ONE, 'INSERT INTO t'],
  ['ws', TWO, 'INSERT INTO t'],
])('counts what an abandoned statement has read, over %s at %s %s', async (transport, node, head) => {
  const { rowsRead, rowsWritten, statements } = await totalOf('rows');
  const stmt = { sql: `${head} SELECT sum(a.x) FROM t a, t b, t c, t d` };
  const stopper = new AbortController();
  const { signal } = stopper;
  if (transport === 'http') {
    const body = JSON.stringify({ requests: [{ type: 'execute', stmt }] });
    fetch(`${cluster.url(node)}/rows/v2/pipeline`, { method: 'POST', body, signal }).catch(() => {});
  } else {
    const socket = new WebSocket(`ws://${cluster.addressOf(node)}/rows/`, 'hrana3');
    signal.onabort = () => socket.terminate();
    await once(socket, 'open');
    socket.send(JSON.stringify({ type: 'hello' }));
    for (const [id, type] of ['open_stream', 'execute'].entries())
      socket.send(JSON.stringify({ type: 'request', request_id: id, request: { type, stream_id: 1, stmt } }));
  }
  const hasRunLong = async (at: string): Promise<boolean> =>
    /"ageMs":\d{4}/.test(await (await send('GET /-/statements', undefined, at)).text());
  await until(async () => (await hasRunLong(ONE)) || hasRunLong(TWO), 'the statement', { interval: 500 });
  stopper.abort();
  await eventually(async () =>
    expect(await totalOf('rows')).toMatchObject({ rowsWritten, statements: statements + 1 }),
  );
  expect((await totalOf('rows')).rowsRead).toBeGreaterThan(rowsRead);
});

it('loses nothing when a node stops, or an application ends without closing', async () => {
  await sql('main', GROW, TWO);
  await cluster.signal(TWO, 'SIGTERM');
  await expectExact('main');
  const config = {
    nodes: STORAGE_NODES.map((name) => cluster.listEntry(name)).join(),
    computeId: 'app',
    deadlineFactor: 4,
  };
  await run(
    '--input-type=module',
    '--eval',
    `const { open } = await import(${JSON.stringify(join(dirname(MAIN), '../client/open.js'))});
     await (await open(${JSON.stringify(config)})).execute('INSERT INTO t VALUES (1)');`,
  );
  tell('main', 0, 1);
  expect(await reportOf('main', '&partial=true')).toMatchObject({
    total: told.get('main'),
    isComplete: false,
  });
  await expect(run(MAIN, 'usage', '--url', cluster.url())).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringContaining('may be missing'),
  });
});

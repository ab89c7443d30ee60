/** `GET /dump`, `x-namespace`, and what a compute node reports when all storage nodes are gone. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { postJson } from '../../../support/clients/raw-clients.ts';
import { rawRequest } from '../../../support/clients/raw-http.ts';
import { RealCluster, SHARED_PROCESS } from '../../../support/processes/real-cluster.ts';

/** These rows are far more than the buffers of two sockets hold. */
const BIG_ROWS = 400;

let cluster: RealCluster;
let first: string;
let second: string;

const run = async (volume: string, script: string): Promise<void> => {
  const client = createClient({ url: `${first}/${volume}/` });
  await client.executeMultiple(script).finally(() => client.close());
};
const create = async (name: string, script: string): Promise<void> => {
  expect((await postJson(`${first}/-/volumes`, { name })).status).toBe(201);
  await run(name, script);
};
const get = async (url: string, headers: Record<string, string> = {}) => {
  const response = await fetch(url, { headers });
  return { status: response.status, text: await response.text() };
};
const marker = (name: string): string => `CREATE TABLE marker AS SELECT 'in ${name}' AS place`;

beforeAll(async () => {
  const environment: Record<string, string> = {};
  cluster = await RealCluster.start({ separate: [], environment });
  environment.TIDEMARK_LABEL = 'far';
  await cluster.startCompute('compute-2');
  [first, second] = [cluster.url(), cluster.url('compute-2')];
  await run('main', marker('main'));
  await create('tenant', marker('tenant'));
  await create(
    'big',
    `CREATE TABLE blobs AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${BIG_ROWS})
       SELECT zeroblob(30000) AS b FROM n;
     CREATE TABLE last(a); INSERT INTO last VALUES ('before')`,
  );
});

afterAll(() => cluster?.destroy());

describe('a dump', () => {
  it('is the same SQL at every compute node, in both versions of HTTP', async () => {
    const { text } = await get(`${first}/dump`);
    expect(text).toMatch(/^PRAGMA foreign_keys=OFF;\n.*VALUES\('in main'\);\nCOMMIT;\n$/s);
    for (const url of [`${second}/dump`, `${second}/main/dump`, `${first}/main~far/dump`])
      expect(await get(url), url).toEqual({ status: 200, text });
    const old = await rawRequest(second, 'GET /dump HTTP/1.0');
    expect(old.body).toBe(text);
    expect(old.head).toContain(`content-length: ${text.length}`);
    expect((await get(`${first}/nowhere/dump`)).status).toBe(404);
  });

  it('keeps rowids on request, and can be read back', async () => {
    await create(
      'gaps',
      `CREATE TABLE plain(a); INSERT INTO plain(rowid, a) VALUES (7, 'é');
       CREATE TABLE keyed(id INTEGER PRIMARY KEY AUTOINCREMENT, rowid); INSERT INTO keyed VALUES (5, 6);
       CREATE TABLE clustered(k PRIMARY KEY) WITHOUT ROWID; INSERT INTO clustered VALUES (1)`,
    );
    const { text } = await get(`${second}/gaps/dump?preserve_row_ids=true`);
    expect(text).toContain("INSERT INTO plain(rowid,a) VALUES(7,'é');");
    await create('copy', text);
    expect((await get(`${first}/copy/dump?preserve_row_ids=true`)).text).toBe(text);
  });

  it('shows one state, whatever is committed while it is read', async () => {
    const response = await fetch(`${second}/big/dump`);
    await run('big', "UPDATE last SET a = 'after'");
    const text = await response.text();
    expect(text.slice(-100)).toMatch(/VALUES\('before'\);\nCOMMIT;\n$/);
    expect(text.match(/^INSERT INTO blobs/gm)).toHaveLength(BIG_ROWS);
  });

  it('is visibly incomplete when it fails midway', async () => {
    await postJson(`${first}/-/clones`, { source: 'big', name: 'doomed' });
    const chunked = await fetch(`${first}/doomed/dump`);
    const socket = connect(Number(new URL(first).port), '127.0.0.1').on('error', () => undefined);
    socket.write('GET /doomed/dump HTTP/1.0\r\n\r\n');
    await once(socket, 'readable');
    expect((await fetch(`${first}/-/volumes/doomed?force=true`, { method: 'DELETE' })).status).toBe(200);
    await expect(chunked.text()).rejects.toThrow();
    let text = '';
    await new Promise((resolve) => socket.on('data', (chunk) => (text += chunk)).once('close', resolve));
    expect(Number(/content-length: (\d+)/.exec(text)?.[1])).toBeGreaterThan(text.length);
    expect(text).not.toContain('COMMIT;');
  });
});

describe('the name of the volume', () => {
  const placeAt = async (url: string, namespace: string): Promise<string> => {
    const { body } = await postJson(
      url,
      { statements: ['SELECT * FROM marker'] },
      { 'x-namespace': namespace },
    );
    return body.code ?? body[0].results.rows[0][0];
  };

  it('comes from x-namespace where the path has none', async () => {
    expect(await placeAt(second, 'tenant')).toBe('in tenant');
    expect(await placeAt(`${second}/main/`, 'tenant')).toBe('in main');
    expect(await placeAt(second, 'nowhere')).toBe('VOLUME_NOT_FOUND');
    for (const name of ['', 'v2', 'a, b', 'tenant/../main', '-'])
      expect(await placeAt(second, name), name).toBe('BAD_NAME');
    expect((await get(`${second}/dump`, { 'x-namespace': 'tenant' })).text).toContain('in tenant');
  });

  it('stays with a stream that goes on at another compute node, and with a WebSocket', async () => {
    const headers = { 'x-namespace': 'tenant' };
    const stmt = { sql: 'SELECT * FROM marker' };
    const { baton } = (await postJson(`${first}/v2/pipeline`, { requests: [] }, headers)).body;
    const next = await postJson(
      `${second}/v2/pipeline`,
      { baton, requests: [{ type: 'execute', stmt }] },
      headers,
    );
    expect(JSON.stringify(next.body)).toContain('in tenant');
    const socket = new WebSocket(second.replace('http', 'ws'), { headers });
    let received = '';
    socket.on('message', (data) => (received += data));
    await once(socket, 'open');
    socket.send('{"type":"hello"}');
    for (const [id, type] of ['open_stream', 'execute'].entries())
      socket.send(JSON.stringify({ type: 'request', request_id: id, request: { type, stream_id: 1, stmt } }));
    await expect.poll(() => received).toContain('in tenant');
    socket.close();
  });

  it('may be default, dump or info, which otherwise have their meaning in libSQL', async () => {
    expect(await placeAt(second, 'default')).toBe('in main');
    for (const path of ['/info', '//info', '/main/info', '/export'])
      expect((await get(second + path)).status, path).toBe(404);
    for (const name of ['default', 'dump', 'info']) await create(name, marker(name));
    expect(await placeAt(second, 'default')).toBe('in default');
    for (const name of ['dump', 'info']) {
      expect((await get(`${second}/${name}`)).text).toContain(`the Tidemark volume ${name}`);
      expect((await get(`${second}/${name}/dump`)).text).toContain(`in ${name}`);
    }
  });
});

it('refuses an upload that is truncated, or that may have left its -wal file behind', async () => {
  const file = Buffer.from(await (await fetch(`${first}/-/volumes/tenant/database`)).arrayBuffer());
  const upload = async (body: Buffer, query = '') => {
    const response = await fetch(`${second}/-/volumes/uploaded/database${query}`, { method: 'PUT', body });
    return { status: response.status, text: await response.text() };
  };
  for (const length of [50, 4096, file.length - 1])
    expect(await upload(file.subarray(0, length))).toEqual({
      status: 422,
      text: expect.stringContaining('is damaged'),
    });
  // These two bytes of the header are all that WAL mode changes.
  file.fill(2, 18, 20);
  expect(await upload(file)).toEqual({ status: 400, text: expect.stringContaining('checkpointed=true') });
  expect((await get(`${first}/uploaded/dump`)).status).toBe(404);
  expect((await upload(file, '?checkpointed=true')).text).toContain('"done":true');
  expect((await get(`${first}/uploaded/dump`)).text).toContain('in tenant');
});

it('refuses a dry run option that is not a boolean', async () => {
  const merge = { from: 'tenant', into: 'main', base: 'tenant@lsn:0', dryRun: 'true' };
  expect((await postJson(`${first}/-/merge`, merge)).body.message).toContain(
    '"dryRun" must be true or false',
  );
});

it('reports an outage of storage in exports, dumps, metrics and readiness', {
  timeout: 120_000,
}, async () => {
  expect((await get(`${second}/metrics`)).text).toMatch(/^tidemark_cluster_write_quorum 1$/m);
  await cluster.signal(SHARED_PROCESS, 'SIGKILL');
  await expect.poll(async () => (await get(`${second}/readyz`)).status).toBe(503);
  await expect
    .poll(async () => (await get(`${second}/metrics`)).text)
    .toMatch(/^tidemark_cluster_nodes_reachable 0\n[\s\S]*^tidemark_cluster_write_quorum 0$/m);
  const failed = await Promise.all(
    ['/-/volumes/tenant/database', '/tenant/dump'].map((path) => get(first + path)),
  );
  expect(failed).toMatchObject(Array(2).fill({ status: 503, text: expect.stringContaining('NO_QUORUM') }));
  expect(await cluster.log('compute-1')).not.toContain('unexpectedly');
});

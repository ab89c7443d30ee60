/**
 * Tests authorization. Everything in the route table and in src/access/needs.ts is requested with every role,
 * with none, and with invalid tokens. Exactly what is not allowed must be refused.
 */

import { appendFile, rename, writeFile } from 'node:fs/promises';
import { json } from 'node:stream/consumers';
import { type Client, createClient } from '@libsql/client';
import type { JWTPayload } from 'jose';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { regionSqlPlugin } from '../../compute-node/features/global/server/sql-socket.ts';
import { ROUTE_TABLE } from '../../compute-node/main/route-table.ts';
import type { ComputeNode } from '../../compute-node/node.ts';
import { METRICS_CLAIMS } from '../../compute-node/server/access/claims.ts';
import { adminHandler } from '../../compute-node/server/admin/handler.ts';
import { readStaticFiles } from '../../compute-node/features/console/static-files.ts';
import { PeerServer } from '../../compute-node/server/peer-server.ts';
import {
  STATEMENTS,
  type StatementEntry,
  TIMELINE_STATEMENTS,
  type TimelineEntry,
} from '../../src/access/needs.ts';
import { covers, type Grant, ROLES, type Role } from '../../src/access/roles.ts';
import { startTestServer, type TestServer } from '../support/clients/hrana-server.ts';
import { postJson, RawWs } from '../support/clients/raw-clients.ts';
import { InProcessCluster } from '../support/processes/in-process-cluster.ts';
import { ALL_ROUTES } from '../support/clients/routes.ts';
import { ed25519, inSeconds, pemOf, sign, TokenMaker } from '../support/clients/token-maker.ts';

const ADMINISTRATOR = 'administrators-own';
/** No volume has this name, so requests that are allowed have no effect. */
const NOWHERE = 'nowhere';

let cluster: InProcessCluster;
let node: ComputeNode;
let maker: TokenMaker;
let server: TestServer;

beforeAll(async () => {
  cluster = await InProcessCluster.start();
  [node, maker] = await Promise.all([cluster.openCompute('compute-1'), TokenMaker.start()]);
  await node.ensureVolume('main');
  const peers = new PeerServer();
  const identity = { computeId: 'compute-1', version: '0', url: '', uptimeMs: 0 };
  server = await startTestServer({
    token: ADMINISTRATOR,
    tokens: maker.tokens,
    resolveVolume: (name, how) => node.sessions(name, how),
    hasVolume: (name) => node.hasVolume(name),
    admin: adminHandler(ROUTE_TABLE, node, identity),
    plugins: [regionSqlPlugin(() => node.features.global)],
    member: { incarnation: node.incarnation, secret: 'of the cluster' },
    acceptPeer: (request, socket, head) => void peers.accept(node.linkAcceptor, request, socket, head),
  });
});

afterAll(async () => {
  await server?.close();
  await maker?.close();
  await cluster?.destroy();
});

const roleOn = (volumes: string, role: Role): Promise<string> => maker.token([{ volumes, role }]);

interface Reply {
  readonly status: number;
  readonly code: string | null;
  readonly message: string;
}

/** The body for each route, chosen to have no effect. */
const BODIES: Readonly<Record<string, object>> = {
  'POST /-/volumes': { name: NOWHERE, pgPages: -1 },
  'POST /-/clones': { source: NOWHERE, name: NOWHERE },
  'POST /-/masked-clones': { source: NOWHERE, name: NOWHERE, mask: 'SELECT 1' },
  'POST /-/diff': { from: NOWHERE, to: NOWHERE },
  'POST /-/merge': { from: NOWHERE, into: NOWHERE, base: NOWHERE },
  'POST /-/undo': { volume: NOWHERE, lsn: 1 },
  'POST /-/restore-rows': { from: `${NOWHERE}@-1s`, select: 'SELECT 1' },
  'POST /-/scrub': { volume: NOWHERE },
  'POST /-/nodes': { node: 'none' },
  'POST /-/nodes/NAME/replace': { by: NOWHERE },
};

async function sendRequest(route: string, token: string | null): Promise<Reply> {
  const [method = '', pattern = ''] = route.split(' ');
  const query = /^GET \/-\/(?:pulse|insights)$/.test(route) ? `?volume=${NOWHERE}` : '';
  const path = pattern.replace('VOLUME', NOWHERE).replaceAll('NAME', NOWHERE) + query;
  if (method === 'WebSocket') return sendOverSocket(path, token);
  const response = await fetch(server.url + path, {
    method,
    headers: { 'content-type': 'application/json', ...bearer(token) },
    ...(method === 'GET' ? {} : { body: JSON.stringify(BODIES[route] ?? {}) }),
  });
  const text = await response.text();
  const { code = null, message = text } = text.startsWith('{') ? JSON.parse(text.split('\n')[0]!) : {};
  return { status: response.status, code, message };
}

/** A refusal replaces either the upgrade or the response to the hello. */
async function sendOverSocket(path: string, token: string | null): Promise<Reply> {
  // Another region sends its token with the upgrade.
  const headers = path.startsWith('/-/global/') ? bearer(token) : {};
  const socket = new WebSocket(server.wsUrl + path, ['hrana3'], { headers });
  const refused = await new Promise<Reply | null>((resolve) => {
    socket.on('unexpected-response', async (_request, response) => {
      const { code, message } = (await json(response)) as Omit<Reply, 'status'>;
      resolve({ status: response.statusCode ?? 0, code, message });
    });
    socket.on('open', () => resolve(null));
    socket.on('error', () => undefined);
  });
  if (refused !== null) return refused;
  socket.send(JSON.stringify({ type: 'hello', jwt: token }));
  const hello = await new Promise<string>((resolve) =>
    socket.once('message', (data) => resolve(String(data))),
  );
  socket.close();
  const { error } = JSON.parse(hello);
  if (error === undefined) return { status: 101, code: null, message: '' };
  return { status: error.code === 'UNAUTHORIZED' ? 401 : 403, ...error };
}

function bearer(token: string | null): Record<string, string> {
  return token === null ? {} : { authorization: `Bearer ${token}` };
}

it('lets only an administrator change a maximum size', async () => {
  await node.ensureVolume('tenant');
  const statusOf = async (role: Role, body: object) => {
    const init = { method: 'PUT', headers: bearer(await roleOn('tenant', role)), body: JSON.stringify(body) };
    return (await fetch(`${server.url}/-/volumes/tenant/settings`, init)).status;
  };
  expect(await statusOf('admin', { maxBytes: 2 ** 20 })).toBe(200);
  expect(await statusOf('branch', { maxBytes: null })).toBe(403);
  expect(await statusOf('schema', { foreignKeys: false })).toBe(200);
  expect(await node.timelines.settings('tenant')).toMatchObject({ maxBytes: 2 ** 20 });
});

describe.each(ALL_ROUTES)('%s', (route, need) => {
  const isMissing = route === 'GET /-/' && readStaticFiles().size === 0;
  it.skipIf(isMissing)(`requires the role that the table states`, async () => {
    const everything: readonly Grant[] = [{ volumes: '*', role: 'admin' }];
    const useless = {
      none: null,
      expired: await maker.token(everything, { exp: inSeconds(-60) }),
      'by another key': await sign(ed25519(), { a: 'rw' }),
    };
    for (const [what, token] of Object.entries(useless)) {
      const { status, message } = await sendRequest(route, token);
      if ('isPublic' in need) expect(status, what).toBe(200);
      else expect(status, `${what}: ${message}`).toBe(401);
    }
    if ('computeNodes' in need) {
      expect((await sendRequest(route, ADMINISTRATOR)).status).toBe(401);
      return;
    }
    const elsewhere = await sendRequest(route, await roleOn('main', 'admin'));
    const isFree = 'isPublic' in need || 'anyToken' in need;
    expect(elsewhere.status === 403, `for another volume: ${elsewhere.message}`).toBe(!isFree);
    const ofMetrics = await sendRequest(route, await maker.token([], METRICS_CLAIMS));
    const isOpen = isFree || route === 'GET /metrics';
    expect(ofMetrics.status === 403, `for metrics: ${ofMetrics.message}`).toBe(!isOpen);

    const isOfCluster = 'cluster' in need;
    const wanted = isOfCluster
      ? [need.cluster]
      : 'volume' in need
        ? [need.volume]
        : 'query' in need
          ? Object.values(need.query)
          : 'body' in need
            ? Object.values({ ...need.body, ...need.optional })
            : [];
    for (const role of ROLES) {
      const response = await sendRequest(
        route,
        await roleOn(isOfCluster ? '*' : 'suffixes' in need ? `${NOWHERE}*` : NOWHERE, role),
      );
      const missing = wanted.find((one) => !covers(role, one));
      const reported = `${role}: ${response.status} ${response.message}`;
      if (missing === undefined) {
        expect([401, 403], reported).not.toContain(response.status);
        expect(response.message, reported).not.toMatch(/^there is no endpoint (?:GET|POST|PUT|DELETE) /);
      } else {
        expect(response, reported).toMatchObject({ status: 403, code: 'FORBIDDEN' });
        expect(response.message, reported).toContain(`this operation requires the role '${missing}' on `);
      }
    }
    if ('suffixes' in need)
      expect((await sendRequest(route, await roleOn(NOWHERE, 'admin'))).status).toBe(403);
    expect([401, 403]).not.toContain((await sendRequest(route, ADMINISTRATOR)).status);
  });
});

const SETUP = `
  DROP TABLE IF EXISTS t; DROP TABLE IF EXISTS t2; DROP TABLE IF EXISTS u; DROP TABLE IF EXISTS f;
  DROP VIEW IF EXISTS v; DROP VIEW IF EXISTS w;
  CREATE TABLE t(a); INSERT INTO t VALUES (1), (2); CREATE INDEX t_a ON t(a); CREATE VIEW v AS SELECT a FROM t`;

async function run(
  token: string,
  sql: string,
  path = '/main/v2/pipeline',
): Promise<{ code: string; message: string } | null> {
  const send = (body: object) => postJson(server.url + path, body, bearer(token));
  // A request that also closed its stream could not leave a transaction or a temporary table behind.
  const { body } = await send({ requests: [{ type: 'execute', stmt: { sql } }] });
  await send({ baton: body.baton, requests: [{ type: 'close' }] });
  return body.results[0].error ?? null;
}

async function setUp(): Promise<void> {
  const { body } = await postJson(
    `${server.url}/v2/pipeline`,
    { requests: [{ type: 'sequence', sql: SETUP }, { type: 'close' }] },
    bearer(ADMINISTRATOR),
  );
  expect(body.results[0].type, JSON.stringify(body)).toBe('ok');
}

describe('SQL', () => {
  it.each(Object.entries(STATEMENTS) as [string, StatementEntry][])(
    '%s requires its role',
    async (_kind, entry) => {
      let isAsItWas = false;
      for (const sql of entry.examples) {
        for (const role of ROLES) {
          const isAllowed = entry.role !== null && covers(role, entry.role);
          if (!isAsItWas) await setUp();
          isAsItWas = !isAllowed || entry.role === 'read';
          const error = await run(await roleOn('ma*', role), sql);
          const reported = `${role}: ${sql}: ${error?.message}`;
          if (isAllowed) {
            expect(error, reported).toBeNull();
          } else {
            expect(error?.code, reported).toBe('SQLITE_AUTH');
            expect(error?.message, reported).toContain(
              entry.role === null ? 'not available' : `'${entry.role}'`,
            );
          }
        }
      }
    },
  );

  it.each(Object.entries(TIMELINE_STATEMENTS) as [string, TimelineEntry][])(
    '%s requires its roles',
    async (_kind, { on, example }) => {
      const needed = Object.values(on);
      for (const role of ROLES) {
        const token = await maker.token([
          { volumes: 'main', role: 'read' },
          { volumes: 'name', role },
          { volumes: 'volume', role },
        ]);
        const error = await run(token, example);
        const isAllowed = needed.every((one) => covers(role, one));
        expect(error?.code === 'SQLITE_AUTH', `${role}: ${example}: ${error?.message}`).toBe(!isAllowed);
      }
      // The statement names a volume other than the connection's.
      if (needed.length > 0)
        expect((await run(await roleOn('main', 'admin'), example))?.code).toBe('SQLITE_AUTH');
    },
  );

  it('requires the same role when it is traced, and no other', async () => {
    await setUp();
    const [sql, url] = ['INSERT INTO t VALUES (3)', `${server.url}/main`];
    const reader = bearer(await roleOn('main', 'read'));
    const refused = await postJson(`${url}/trace`, { sql }, reader);
    expect(refused.body).toEqual((await postJson(`${url}/v1/execute`, { stmt: { sql } }, reader)).body);
    expect(refused.body.code).toBe('SQLITE_AUTH');
    const traced = await postJson(`${url}/trace`, { sql }, bearer(await roleOn('main', 'write')));
    expect(traced.body.commit.recordCount).toBe(2);
  });

  it('is authorized again for each client, whatever others have prepared on the same connections', async () => {
    await run(ADMINISTRATOR, 'CREATE TABLE IF NOT EXISTS shared(a)');
    const [reader, writer] = [await roleOn('main', 'read'), await roleOn('main', 'write')];
    for (let i = 0; i < 4; i += 1) {
      expect(await run(writer, 'INSERT INTO shared VALUES (1)')).toBeNull();
      expect((await run(reader, 'INSERT INTO shared VALUES (1)'))?.code).toBe('SQLITE_AUTH');
      expect(await run(ADMINISTRATOR, 'CREATE TABLE IF NOT EXISTS shared(a)')).toBeNull();
      expect((await run(writer, 'CREATE TABLE IF NOT EXISTS shared(a)'))?.code).toBe('SQLITE_AUTH');
    }
  });

  it('of a reader may query the past, and virtual tables although they prepare writes', async () => {
    await run(ADMINISTRATOR, 'CREATE VIRTUAL TABLE IF NOT EXISTS places USING rtree(id, x0, x1)');
    const reader = await roleOn('main', 'read');
    expect(await run(reader, 'SELECT * FROM places')).toBeNull();
    expect((await run(reader, 'INSERT INTO places VALUES (1, 0, 1)'))?.code).toBe('SQLITE_AUTH');
    expect(await run(reader, 'SELECT 1', '/main@-1s/v2/pipeline')).toBeNull();
    expect(await run(reader, 'SELECT 1', '/main~read/v2/pipeline')).toBeNull();
  });

  it('allows PRAGMA optimize with the read and write roles', async () => {
    for (const role of ['read', 'write'] as const)
      expect(await run(await roleOn('main', role), 'PRAGMA optimize')).toBeNull();
  });

  it('of a read-only client blocks no writer', async () => {
    const reader = bearer(await roleOn('main', 'read'));
    const begun = await postJson(
      `${server.url}/v2/pipeline`,
      { requests: [{ type: 'execute', stmt: { sql: 'BEGIN IMMEDIATE' } }] },
      reader,
    );
    expect(begun.body.results[0].type).toBe('ok');
    expect(await run(ADMINISTRATOR, 'CREATE TABLE IF NOT EXISTS free(a)')).toBeNull();
    // If it had held the writer lock, the writer would have got it only by rolling this transaction back.
    const committed = await postJson(
      `${server.url}/v2/pipeline`,
      { baton: begun.body.baton, requests: [{ type: 'execute', stmt: { sql: 'COMMIT' } }] },
      reader,
    );
    expect(committed.body.results[0].type).toBe('ok');
  });

  it('names only volumes that the client may read', async () => {
    await node.ensureVolume('secret-plan');
    const listed = async (token: string) => {
      const { body } = await postJson(
        `${server.url}/v1/execute`,
        { stmt: { sql: 'SHOW VOLUMES' } },
        bearer(token),
      );
      const response = await fetch(`${server.url}/-/tree`, { headers: bearer(token) });
      const { volumes } = (await response.json()) as { volumes: { name: string }[] };
      return [
        body.result.rows.map(([name]: { value: string }[]) => name?.value),
        volumes.map(({ name }) => name),
      ];
    };
    expect(await listed(await roleOn('main', 'read'))).toEqual([['main'], ['main']]);
    expect((await listed(ADMINISTRATOR)).flat().filter((name) => name === 'secret-plan')).toHaveLength(2);
  });
});

describe('@libsql/client', () => {
  const clients: Client[] = [];
  const connect = (url: string, authToken: string): Client => {
    const client = createClient({ url, authToken });
    clients.push(client);
    return client;
  };
  afterAll(() => {
    for (const client of clients) client.close();
  });

  it.each(['http', 'ws'] as const)('authenticates with a token over %s', async (way) => {
    const url = `${way === 'http' ? server.url : server.wsUrl}/main/`;
    const writer = connect(url, await roleOn('main', 'schema'));
    await writer.execute('CREATE TABLE IF NOT EXISTS city(name TEXT)');
    await writer.execute({ sql: 'INSERT INTO city VALUES (?)', args: ['Lisbon'] });
    const reader = connect(url, await roleOn('main', 'read'));
    expect((await reader.execute('SELECT name FROM city')).rows[0]?.name).toBe('Lisbon');
    await expect(reader.execute('DELETE FROM city')).rejects.toThrow(/requires the role 'write'/);
    const stranger = connect(url, await roleOn('other', 'admin'));
    await expect(stranger.execute('SELECT 1')).rejects.toThrow(/requires the role 'read' on volume 'main'/);
    const prometheus = connect(url, await maker.token([], METRICS_CLAIMS));
    await expect(prometheus.execute('SELECT 1')).rejects.toThrow(/requires the role 'read'/);
    const late = connect(url, await maker.token([], { exp: inSeconds(-60) }));
    await expect(late.execute('SELECT 1')).rejects.toThrow(/expired/);
  });
});

describe('a WebSocket', () => {
  const hello = async (payload: JWTPayload, role: Role = 'read') => ({
    jwt: await maker.token([{ volumes: 'main', role }], payload),
  });

  it('closes when its token expires', async () => {
    // Clocks may differ by 5 s.
    const socket = await RawWs.open(server.wsUrl, ['hrana3'], await hello({ exp: inSeconds(0) }));
    await socket.ask({ type: 'open_stream', stream_id: 1 });
    expect((await socket.execute(1, 'SELECT 1')).type).toBe('response_ok');
    expect(await socket.closed).toMatchObject({ code: 1008, reason: expect.stringContaining('expired') });
  });

  it('continues with a newer token of the same client, and with no other', async () => {
    const socket = await RawWs.open(server.wsUrl, ['hrana3'], await hello({ sub: 'ann', exp: inSeconds(0) }));
    await socket.ask({ type: 'open_stream', stream_id: 1 });
    // The request comes while the new token is being checked.
    socket.send({ type: 'hello', ...(await hello({ sub: 'ann', exp: inSeconds(60) })) });
    const response = socket.execute(1, 'SELECT 1');
    expect((await response).type).toBe('hello_ok');
    expect((await socket.next()).type).toBe('response_ok');
    await new Promise((resolve) => setTimeout(resolve, 5_500));
    expect((await socket.execute(1, 'SELECT 1')).type).toBe('response_ok');
    socket.send({ type: 'hello', ...(await hello({ sub: 'ann' }, 'write')) });
    expect(await socket.next()).toMatchObject({ type: 'hello_error', error: { code: 'FORBIDDEN' } });
    expect((await socket.closed).code).toBe(1008);
  });
});

it("reports a client's permissions to it", async () => {
  const token = await maker.token(
    [
      { volumes: 'main', role: 'read' },
      { volumes: 'dev-*', role: 'branch' },
    ],
    { sub: 'ann' },
  );
  const me = async (query = '') =>
    (await fetch(`${server.url}/-/me${query}`, { headers: bearer(token) })).json();
  expect(await me()).toMatchObject({
    name: 'ann',
    role: 'branch',
    volumes: ['main', 'dev-*'],
    canWrite: true,
    canAdminister: false,
    expiresAt: null,
  });
  expect(await me('?volume=main')).toMatchObject({ role: 'read', canWrite: false });
});

it.each(['volumes', 'tree', 'usage', 'deployments'])(
  'names no volume in /-/%s to the role metrics',
  async (path) => {
    const headers = bearer(await maker.token([], METRICS_CLAIMS));
    const response = await fetch(`${server.url}/-/${path}`, { headers });
    expect([response.status, await response.text()]).toEqual([200, expect.not.stringContaining('"main"')]);
  },
);

describe('a token for some volumes', () => {
  const get = async (path: string, token: string) => {
    const response = await fetch(server.url + path, { headers: bearer(token) });
    return { status: response.status, text: await response.text() };
  };

  it.each(['insights', 'pulse'])('gets from /-/%s only the volume whose role was checked', async (route) => {
    const token = await roleOn('mine', 'read');
    for (const query of ['volume=main&volume=mine', 'volume=&volume=mine', '%76olume=main&volume=mine'])
      expect((await get(`/-/${route}?${query}`, token)).status, query).toBe(403);
    const { status, text } = await get(`/-/${route}?volume=mine&volume=main`, token);
    expect(status).toBe(200);
    expect(text).not.toContain('main');
  });

  it.each(['log', 'changes'])('gets no rows of another volume from the route %s', async (route) => {
    const [parent, clone] = [`${route}-parent`, `${route}-clone`];
    await node.ensureVolume(parent);
    const write = async (volume: string, sql: string) =>
      expect(await run(ADMINISTRATOR, sql, `/${volume}/v2/pipeline`)).toBeNull();
    await write(parent, 'CREATE TABLE secret AS SELECT 1');
    const { point, committedAtMicros } = await node.timelines.resolve(parent, null);
    await write(parent, 'DROP TABLE secret');
    await node.timelines.clone({ name: parent, pointInTime: null }, clone);
    await write(clone, 'CREATE TABLE own(a)');
    const read = (volume: string, query: string, token: string) =>
      get(`/-/volumes/${volume}/${route}?${query}`, token);

    const token = await roleOn(clone, 'read');
    for (const volume of [parent, `${parent}@lsn:${point.lsn}`, `${clone}%2F..%2F${parent}`])
      expect((await read(volume, `volume=${clone}`, token)).status, volume).toBe(403);
    expect((await read(clone, '', await maker.token([]))).status).toBe(403);
    const byTable = await sign(maker.keys, { a: 'ro', id: clone, perm: [{ t: ['own'], a: ['data_read'] }] });
    expect((await read(clone, 'table=own', byTable)).status).toBe(401);

    // A clone shares pages with its parent, but its history begins at the branch point.
    const earlier =
      route === 'log'
        ? [`at=lsn:${point.lsn}`]
        : [`snapshot=true&from=lsn:${point.lsn}`, `from=${point.volume}.${point.lsn}.${committedAtMicros}.s`];
    for (const query of earlier) {
      const { status, text } = await read(clone, query, token);
      expect(status, text).toBeGreaterThanOrEqual(400);
      expect(status, text).toBeLessThan(500);
    }
    if (route !== 'log') return;
    // A search that runs out of time says where to go on.
    const lines = [];
    for (let next = ''; next !== null; next = lines.at(-1).next) {
      const { text } = await read(clone, `since=lsn:1${next && `&at=${next}`}`, token);
      lines.push(
        ...text
          .trim()
          .split('\n')
          .map((line) => JSON.parse(line)),
      );
    }
    expect(lines.flatMap(({ summary }) => summary ?? [])).toEqual(['table own created', 'Volume cloned']);
  });

  it('does not learn the names of clones or parents that it may not read', async () => {
    await node.ensureVolume('hidden-parent');
    await run(ADMINISTRATOR, 'CREATE TABLE t(a)', '/hidden-parent/v2/pipeline');
    const clone = (source: string, name: string) =>
      node.timelines.clone({ name: source, pointInTime: null }, name);
    for (const name of ['team-a', 'team-b']) await clone('hidden-parent', name);
    for (const name of ['hidden-clone', 'team-c']) await clone('team-a', name);
    const token = await roleOn('team-*', 'branch');
    const timeline = await get('/-/volumes/team-a/timeline', token);
    expect(JSON.parse(timeline.text).clones).toMatchObject([{ name: 'team-c' }]);
    const merge = (as: string) =>
      postJson(`${server.url}/-/merge`, { from: 'team-a', into: 'team-b', dryRun: true }, bearer(as));
    const merged = await merge(token);
    expect(merged.status).toBe(200);
    expect(JSON.stringify(merged.body) + (await get('/-/tree', token)).text).not.toContain('hidden');
    expect((await merge(ADMINISTRATOR)).body.base.volume).toMatch(/^hidden-parent$|^team-/);
  });
});

it('ends the WebSockets and cursors of a removed key, and no others', async () => {
  const stolen = ed25519();
  await appendFile(maker.path, pemOf(stolen));
  const jwt = await sign(stolen, { id: 'main' });
  const socket = await RawWs.open(server.wsUrl, ['hrana3'], { jwt });
  const other = await RawWs.open(server.wsUrl, ['hrana3'], { jwt: await roleOn('main', 'read') });
  const sql = 'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT zeroblob(9000) FROM n';
  const cursor = await fetch(`${server.url}/v3/cursor`, {
    method: 'POST',
    headers: bearer(jwt),
    body: JSON.stringify({ batch: { steps: [{ stmt: { sql } }] } }),
  });
  await writeFile(`${maker.path}.new`, pemOf(maker.keys));
  await rename(`${maker.path}.new`, maker.path);
  expect(await socket.closed).toMatchObject({ code: 1008, reason: expect.stringContaining('was removed') });
  await expect(cursor.arrayBuffer()).rejects.toThrow();
  expect((await other.ask({ type: 'open_stream', stream_id: 1 })).type).toBe('response_ok');
  other.close();
});

it('refuses a malformed name of a compute node without an internal error', async () => {
  const headers = { ...bearer(ADMINISTRATOR), 'tidemark-compute-id': '%' };
  expect((await fetch(`${server.url}/-/status`, { headers })).status).toBe(503);
});

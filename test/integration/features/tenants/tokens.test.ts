/** Bound tokens on two real compute nodes. The first is the primary of every volume, and clients use the second. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { claimsOf } from '../../../../compute-node/server/access/claims.ts';
import type { Role } from '../../../../src/access/roles.ts';
import { RawWs } from '../../../support/clients/raw-clients.ts';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';
import { ed25519, inSeconds, sign } from '../../../support/clients/token-maker.ts';
import { eventually } from '../../../support/until.ts';

const ADMIN = 'administrators-own';
const KEYS = ed25519();
const [FIRST, SECOND] = ['compute-1', 'compute-2'];

let folder: string;
let cluster: RealCluster;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tidemark-bound-'));
  await writeFile(join(folder, 'key'), KEYS.privateKey.export({ type: 'pkcs8', format: 'pem' }));
  const environment = {
    TIDEMARK_AUTH_TOKEN: ADMIN,
    TIDEMARK_AUTH_AUDIENCE: 'db',
    TIDEMARK_TOKEN_SIGNING_KEY: join(folder, 'key'),
    TIDEMARK_AUDIT_LOG: join(folder, 'audit'),
  };
  cluster = await RealCluster.start({ separate: [], deadlineFactor: 4, environment });
  environment.TIDEMARK_AUDIT_LOG = '';
  await cluster.startCompute(SECOND);
});

afterAll(async () => {
  await cluster.destroy();
  await rm(folder, { recursive: true });
  expect(cluster.crashes).toEqual([]);
});

function send(token: string, route: string, body?: object, node = SECOND): Promise<Response> {
  const [method = '', path] = route.split(' ');
  const headers = { authorization: `Bearer ${token}` };
  return fetch(cluster.url(node) + path, { method, headers, body: JSON.stringify(body) });
}

async function admin(route: string, body?: object): Promise<string> {
  const response = await send(ADMIN, route, body, FIRST);
  const result = await response.text();
  expect(response.ok && !result.includes('"error":{'), result).toBe(true);
  return result;
}

const pipeline = (...sqls: string[]) => ({
  requests: sqls.map((sql) => ({ type: 'execute', stmt: { sql } })),
});
const issue = async (name: string): Promise<string> =>
  JSON.parse(await admin(`POST /-/volumes/${name}/tokens`, { role: 'schema' })).token;
const select = async (token: string, volume: string, node = SECOND): Promise<string> =>
  (await send(token, `POST /${volume}/v1/execute`, { stmt: { sql: 'SELECT a FROM t' } }, node)).text();
const socketTo = (name: string, jwt: string) =>
  RawWs.open(`ws://${cluster.addressOf(SECOND)}/${name}/`, ['hrana3'], { jwt });

async function create(name: string, value: string): Promise<void> {
  await admin('POST /-/volumes', { name });
  await admin(`POST /${name}/`, {
    statements: ['CREATE TABLE t (a PRIMARY KEY)', `INSERT INTO t VALUES ('${value}')`],
  });
}

async function tokenCommand(line: string): Promise<string> {
  const args = [MAIN, 'token', ...line.split(' '), '--url', cluster.url(), '--auth-token', ADMIN];
  return (await promisify(execFile)(process.execPath, args)).stdout.trim();
}

it('ends the sockets, transactions and streams of a revoked token, which no backtrack revives', async () => {
  await create('acme', 'kept');
  const token = await tokenCommand('create --bound --volume acme --role write --history --expires 1h');
  await admin('POST /-/volumes/acme/snapshots', { name: 'before' });
  expect(await select(token, 'acme@before')).toContain('kept');
  const socket = await socketTo('acme', token);
  await socket.ask({ type: 'open_stream', stream_id: 1 });
  expect((await socket.execute(1, 'SELECT a FROM t')).type).toBe('response_ok');
  const changes = (await send(token, 'GET /-/volumes/acme/changes')).text().catch(() => 'broken');
  const step = async (sql: string, baton: unknown, node: string) => {
    const response = await send(token, 'POST /acme/v2/pipeline', { ...pipeline(sql), baton }, node);
    return (await response.json()) as { baton?: string };
  };
  const deleted = await step('DELETE FROM t', (await step('BEGIN', null, SECOND)).baton, FIRST);
  expect(deleted).toMatchObject({ results: [{ type: 'ok' }] });

  await tokenCommand('revoke acme');
  expect(await step('COMMIT', deleted.baton, FIRST)).toMatchObject({ code: 'UNAUTHORIZED' });
  expect((await socket.closed).code).toBe(1008);
  expect((await (await socketTo('acme', token)).closed).code).toBe(1008);
  expect(await changes).toBe('broken');
  expect(await select(await issue('acme'), 'acme')).toContain('kept');
  await admin('POST /-/volumes/acme/backtrack', { to: 'before' });
  for (const route of [
    'GET /acme/dump',
    'GET /-/volumes/acme/database',
    'POST /acme/wal_log.ReplicationLog/Hello',
  ])
    expect(await (await send(token, route)).text(), route).toContain('revoked');
  await eventually(async () => {
    const audit = await readFile(join(folder, 'audit'), 'utf8');
    for (const method of ['POST', 'DELETE']) expect(audit).toContain(`${method} /-/volumes/acme/tokens`);
    expect(audit).not.toContain(token.split('.')[2]);
  });
});

it('keeps the tenants of one name apart, also through a slow request', async () => {
  await create('reused', 'earlier');
  const token = await issue('reused');
  expect(await select(token, 'reused~read')).toContain('earlier');
  const socket = await socketTo('reused', token);
  const headers = { authorization: `Bearer ${token}`, expect: '100-continue' };
  const slow = request(`${cluster.url(SECOND)}/reused/v2/pipeline`, { method: 'POST', headers });
  const responding = once(slow, 'response');
  await once(slow, 'continue');
  await admin('DELETE /-/volumes/reused?force=true');
  await create('reused', 'later');
  slow.end(JSON.stringify(pipeline('SELECT a FROM t')));
  expect(await text((await responding)[0])).toContain('was dropped');
  expect(await select(token, 'reused')).toContain('was dropped');
  expect((await socket.closed).code).toBe(1008);
  expect(await select(await issue('reused'), 'reused~read')).toContain('later');
});

it('keeps a token through a reset, a switch, a rollback and a failover, and gives it nothing else', async () => {
  await create('template', 'seed');
  await admin('POST /-/clones', { source: 'template', name: 'shop' });
  const token = await issue('shop');
  await admin('POST /-/clones', { source: 'template', name: 'shop', reset: true });
  expect(await select(token, 'shop', FIRST)).toContain('seed');
  for (const step of ['', '/follow', '/verify', '/switch', '/rollback']) {
    await admin(`POST /-/deployments/shop${step}`, {});
    expect(await select(token, 'shop'), step).toContain('seed');
  }
  for (const other of ['template', 'shop-green', 'shop-old'])
    expect(await select(token, other)).toContain('FORBIDDEN');
  await admin('POST /-/deployments/shop/finish', {});
  await admin('POST /-/volumes/shop/failover', {});
  expect(await select(token, 'shop')).toContain('seed');
  expect((await send(token, 'PUT /-/volumes/shop/settings', { foreignKeys: false })).status).toBe(200);
  for (const route of ['POST /-/tokens', 'POST /-/volumes/shop/tokens', 'GET /-/insights?volume=shop'])
    expect((await send(token, route)).status, route).toBe(403);
  for (const body of [{ role: 'admin' }, { expiresIn: 1_000 }, { expiresInMs: 0 }])
    expect((await send(ADMIN, 'POST /-/volumes/shop/tokens', body)).status).toBe(400);
  expect(await select(JSON.parse(await admin('POST /-/tokens', {})).token, 'template')).toContain('seed');
});

it("shows a clone's past only to a token that was created for that", async () => {
  await create('origin', 'private');
  await admin('POST /-/clones', { source: 'origin', name: 'copy' });
  await admin('POST /-/volumes/copy/snapshots', { name: 'start' });
  await admin('POST /copy/', { statements: ["UPDATE t SET a = 'public'"] });
  const present = await issue('copy');
  const past = JSON.parse(await admin('POST /-/volumes/copy/tokens', { role: 'write', history: true })).token;
  const requests: [string, object?][] = [
    ['POST /copy@start/v2/pipeline', pipeline('SELECT a FROM t')],
    ['POST /copy~read@start/', { statements: ['SELECT a FROM t'] }],
    ['GET /copy@start/dump'],
    ['GET /-/volumes/copy@start/database'],
    ['GET /-/volumes/copy%40start/database'],
    ['GET /-/volumes/copy/changes?from=start'],
    ['GET /-/volumes/copy/moment?at=start'],
    ['GET /-/volumes/copy/log'],
    ['GET /-/volumes/copy/commits'],
    ['GET /-/volumes/copy/timeline'],
    ['POST /-/diff', { from: 'copy@start', to: 'copy' }],
    ['POST /-/diff', { from: 'copy', to: 'copy@start' }],
    ['POST /-/restore-rows', { from: 'copy@start', select: 'SELECT * FROM t', dryRun: true }],
  ];
  for (const [route, body] of requests) {
    expect(await (await send(present, route, body)).text(), route).toContain('only the present');
    const allowed = await send(past, route, body);
    await allowed.body?.cancel();
    expect(allowed.status, route).toBe(200);
  }
  expect((await (await socketTo('copy@start', present)).closed).code).toBe(1008);
  for (const sql of ["CREATE CLONE other FROM copy AT 'start'", "BACKTRACK TO 'start'"])
    expect(await (await send(present, 'POST /copy/v2/pipeline', pipeline(sql))).text()).toContain(
      'SQLITE_AUTH',
    );
  for (const route of ['GET /copy/dump', 'GET /-/volumes/copy/database'])
    expect(await (await send(present, route)).text(), route).toContain('public');
});

it('binds a token that the command signs itself, with no other credential', async () => {
  await create('signed', 'earlier');
  const flags = '--volume signed --expires 1h --audience db --key key --url'.split(' ');
  const args = [MAIN, 'token', 'create', ...flags, cluster.url()];
  const token = (await promisify(execFile)(process.execPath, args, { cwd: folder })).stdout.trim();
  expect(await select(token, 'signed')).toContain('earlier');
  await admin('DELETE /-/volumes/signed?force=true');
  await create('signed', 'later');
  expect(await select(token, 'signed')).toContain('was dropped');
});

function tokenFor(roles: Record<string, Role>): Promise<string> {
  const grants = Object.entries(roles).map(([volumes, role]) => ({ volumes, role }));
  return sign(KEYS, { ...claimsOf(grants), aud: 'db', exp: inSeconds(3_600) });
}

it("gives a pattern none of Tidemark's copies without the rights on their source", async () => {
  await create('store', 'private');
  await create('store-pr-old', 'masked');
  await admin('POST /-/volumes/store/snapshots', { name: 'first' });
  const copy = (source: string, name: string, purpose: string) =>
    admin('POST /-/clones', { source, name, purpose, expiresInMs: 3_600_000 });
  await copy('store', 'store-rehearsal-0123abcd', 'rehearsal');
  await copy('store', 'store-replay-0123abcd', 'replay');
  await copy('store', 'mcp-0123456789', 'scratch');
  await copy('mcp-0123456789', 'mcp-abcdef0123', 'scratch');
  await copy('store-pr-old', 'mcp-aaaaaaaaaa', 'scratch');
  const developer = await tokenFor({ 'store-*': 'admin', 'mcp-*': 'branch' });
  const operator = await tokenFor({ 'store-*': 'admin', 'mcp-*': 'admin' });

  async function expectClosed(name: string): Promise<void> {
    for (const node of [FIRST, SECOND])
      expect(await select(developer, name, node), name).toContain('FORBIDDEN');
    for (const [route, body] of [
      [`GET /${name}/dump`],
      [`POST /${name}@-0s/v1/execute`, { stmt: { sql: 'SELECT a FROM t' } }],
      [`POST /${name}/wal_log.ReplicationLog/Hello`],
      [`GET /-/volumes/${name}/database`],
      [`GET /-/volumes/${name}/changes`],
      [`GET /-/volumes/${name}/usage`],
      [`GET /-/insights?volume=${name}`],
      ['POST /-/clones', { source: name, name: 'store-mine' }],
      ['POST /-/diff', { from: 'store-pr-old', to: name }],
      ['POST /store-pr-old/', { statements: [`CREATE CLONE "store-mine" FROM "${name}"`] }],
    ] as const) {
      const response = await send(developer, route, body);
      const refusal =
        decodeURIComponent(response.headers.get('grpc-message') ?? '') + (await response.text());
      expect(refusal, route).toContain('copy of another volume');
    }
    const socket = await RawWs.open(`ws://${cluster.addressOf(SECOND)}/${name}/`, ['hrana3'], {
      jwt: developer,
      max_role: 'read',
    });
    const opened = await socket.ask({ type: 'open_stream', stream_id: 1 });
    const read = await socket.ask({ type: 'execute', stream_id: 1, stmt: { sql: 'SELECT a FROM t' } });
    expect(JSON.stringify([opened, read])).toContain('copy of another volume');
    socket.close();
    const regionLink = new WebSocket(`ws://${cluster.addressOf(SECOND)}/-/global/${name}/sql`, {
      headers: { authorization: `Bearer ${operator}` },
    });
    const [, refusal] = await once(regionLink, 'unexpected-response');
    expect(await text(refusal)).toContain('copy of another volume');
    for (const [route, body] of [
      ['GET /-/volumes'],
      ['GET /-/usage?all=true&partial=true'],
      ['GET /-/volumes?limit=100'],
      ['GET /-/tree'],
      ['POST /store-pr-old/', { statements: ['SHOW VOLUMES'] }],
    ] as const) {
      const list = await (await send(developer, route, body)).text();
      expect([list.includes('store-pr-old'), list.includes(name)], route).toEqual([true, false]);
    }
  }

  for (const name of [
    'store-rehearsal-0123abcd',
    'store-replay-0123abcd',
    'mcp-0123456789',
    'mcp-abcdef0123',
  ])
    await expectClosed(name);
  for (const name of ['store-pr-old', 'mcp-aaaaaaaaaa'])
    expect(await select(developer, name)).toContain('masked');
  expect(await select(developer, 'store-green')).toContain('VOLUME_NOT_FOUND');

  await admin('POST /-/deployments/store', {});
  await expectClosed('store-green');
  const reader = await tokenFor({ 'store-*': 'admin', 'mcp-*': 'branch', store: 'read' });
  const insert = async (name: string) =>
    (
      await send(reader, `POST /${name}/v1/execute`, { stmt: { sql: "INSERT INTO t VALUES ('new')" } })
    ).text();
  expect(await select(reader, 'store-green')).toContain('private');
  expect(await insert('mcp-abcdef0123')).toContain('"affected_row_count":1');
  expect(await select(await tokenFor({ 'store-green': 'read' }), 'store-green')).toContain('private');

  for (const step of ['follow', 'verify', 'switch']) await admin(`POST /-/deployments/store/${step}`, {});
  await expectClosed('store-old');
  expect((await send(developer, 'POST /-/volumes/store-old/tokens', {})).status).toBe(403);
  // The end of the deployment keeps green as an ordinary volume.
  await admin('POST /-/deployments/store/rollback', { discardWrites: true });
  await expectClosed('store-green');
  expect(await insert('store-green')).toContain('SQLITE_AUTH');

  await admin('POST /-/clones', { source: 'store', name: 'store2', reset: true });
  await admin('POST /-/volumes/store2/snapshots', { name: 'kept' });
  await admin('POST /-/clones', { source: 'store', name: 'store2', reset: true });
  const [keeper = ''] = /store2-kept-\w+/.exec(await admin('GET /-/volumes')) ?? [];
  expect(await select(await tokenFor({ 'store2-*': 'read' }), keeper)).toContain('FORBIDDEN');
  expect(await select(await tokenFor({ 'store2*': 'read' }), keeper)).toContain('private');
});

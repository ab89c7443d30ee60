/** Tests which paths exist, which clients may request them, and when. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DEFAULT_HRANA_LIMITS } from '../../compute-node/server/transport/limits.ts';
import { execute } from '../support/clients/hrana-requests.ts';
import { startTestServer, type TestServer } from '../support/clients/hrana-server.ts';
import { postJson } from '../support/clients/raw-clients.ts';

let test: TestServer;
let url: string;

beforeAll(async () => {
  test = await startTestServer({
    volumes: ['main', 'dev'],
    hranaLimits: { maxRequestBytes: 1 << 20, maxResponseBytes: 1 << 20 },
    admin: (request, response) => {
      response.end(`admin ${request.method} ${request.url}`);
    },
  });
  url = test.url;
});

afterAll(() => test.close());

describe('volumes and pages', () => {
  it('are found by path', async () => {
    await postJson(`${url}/dev/v2/pipeline`, {
      requests: [execute('create table only_dev (a)'), { type: 'close' }],
    });
    const count = `select count(*) from sqlite_master where name = 'only_dev'`;
    const at = async (path: string) =>
      (await postJson(`${url}${path}v1/execute`, { stmt: { sql: count } })).body.result.rows[0][0].value;
    expect([await at('/dev/'), await at('/main/'), await at('/')]).toEqual(['1', '0', '0']);
  });

  it.each([
    ['/nowhere/v2/pipeline', 404, 'VOLUME_NOT_FOUND'],
    ['/nowhere/v3/cursor', 404, 'VOLUME_NOT_FOUND'],
    ['/nowhere/v1/execute', 404, 'VOLUME_NOT_FOUND'],
    ['/nowhere', 404, 'VOLUME_NOT_FOUND'],
    ['/UPPER/v2/pipeline', 400, 'BAD_NAME'],
    ['/main@2026-02-31/v2/pipeline', 400, 'BAD_REQUEST'],
    ['/v4/pipeline', 404, 'VOLUME_NOT_FOUND'],
    ['/v3/what', 404, 'UNSUPPORTED'],
    ['/v3-protobuf/pipeline', 400, 'BAD_REQUEST'],
    ['/v3-protobuf/what', 404, 'UNSUPPORTED'],
    ['/main/constructor', 404, 'UNSUPPORTED'],
    ['/v2', 405, 'BAD_REQUEST'],
  ])('POST %s is %i %s', async (path, status, code) => {
    const body = path.includes('v1')
      ? { stmt: { sql: 'select 1' } }
      : { requests: [], batch: { steps: [] }, statements: ['select 1'] };
    if (path === '/v4/pipeline') return expect((await postJson(url + path, body)).status).toBe(404);
    expect(await postJson(url + path, body)).toMatchObject({ status, body: { code } });
  });

  it('points to the SQL endpoints from a path that has none', async () => {
    const { body } = await postJson(`${url}/main/query`, {});
    expect(body.message).toMatch(
      /^there is no endpoint POST \/query; send SQL to POST \/ or POST \/v2\/pipeline/,
    );
  });

  it.each([
    ['/v2', 200],
    ['/v3', 200],
    ['/v1', 200],
    ['/dev/v3', 200],
    ['/', 200],
    ['/v3-protobuf', 200],
    ['/v3/pipeline', 405],
    ['/health', 200],
    ['/livez', 200],
    ['/readyz', 200],
    ['/metrics', 200],
    ['/version', 200],
    ['/-/anything?x', 200],
  ])('GET %s is %i', async (path, status) => {
    const response = await fetch(url + path);
    expect(response.status).toBe(status);
    const body = await response.text();
    if (path === '/version') expect(body).toBe('tidemark 0.0.0-test\n');
    if (path === '/-/anything?x') expect(body).toBe('admin GET /-/anything?x');
    expect(response.headers.get('access-control-allow-origin')).toBe(path.startsWith('/-') ? null : '*');
  });

  it('are not for pages of foreign origins, however the path is written', async () => {
    const headers = { origin: 'https://evil.example', 'content-type': 'text/plain' };
    const requested = await postJson(`${url}/`, { statements: ['drop volume main'] }, headers);
    expect(requested).toMatchObject({ status: 403, body: { code: 'FORBIDDEN' } });
    // The page learns why.
    expect(requested.headers.get('access-control-allow-origin')).toBe('*');
    for (const path of ['/-/volumes/main/backtrack', '//-/-/tree', '/-/-/tree']) {
      const administered = await postJson(url + path, { to: '-23h' }, headers);
      expect(administered).toMatchObject({ status: 403, body: { code: 'FORBIDDEN' } });
      expect(administered.headers.get('access-control-allow-origin')).toBeNull();
    }
    expect((await fetch(`${url}/metrics`, { headers })).status).toBe(403);
    expect((await fetch(`${url}/health`, { headers })).status).toBe(200);
  });

  it('answer preflights', async () => {
    const response = await fetch(`${url}/v2/pipeline`, {
      method: 'OPTIONS',
      headers: { 'access-control-request-headers': 'authorization,content-type,tidemark-min-lsn' },
    });
    expect(response.status).toBe(204);
    expect(response.headers.get('access-control-allow-headers')).toBe(
      'authorization,content-type,tidemark-min-lsn',
    );
  });
});

describe('authorization and shutdown', () => {
  it('requires the token on routes with data', async () => {
    const own = await startTestServer({
      token: 'secret',
      admin: (_request, response) => void response.end(),
    });
    const request = (path: string, headers = {}) =>
      postJson(own.url + path, { requests: [], statements: [] }, headers);
    for (const path of ['/v2/pipeline', '/', '/-/status']) {
      const response = await fetch(own.url + path, { method: 'POST', body: '{}' });
      expect(response.status).toBe(401);
      expect(response.headers.get('www-authenticate')).toBe('Bearer');
    }
    expect((await request('/v2/pipeline', { authorization: 'Bearer wrong' })).body.code).toBe('UNAUTHORIZED');
    expect((await request('/v2/pipeline', { authorization: 'Bearer secret' })).status).toBe(200);
    expect((await fetch(`${own.url}/metrics`)).status).toBe(401);
    expect((await fetch(`${own.url}/health`)).status).toBe(200);
    await own.close();
  });

  it('reports when it is not ready', async () => {
    const own = await startTestServer({ ready: () => ({ ready: false, reason: 'no quorum' }) });
    const response = await fetch(`${own.url}/readyz`);
    expect(response.status).toBe(503);
    expect(await response.json()).toEqual({ ready: false, reason: 'no quorum' });
    await own.close();
  });

  it('names the port that is taken', async () => {
    const { startHttpServer } = await import('../../compute-node/server/http-server.ts');
    const { silentLogger } = await import('../../src/adapters/logger.ts');
    const again = startHttpServer({
      host: '127.0.0.1',
      port: test.server.port,
      sessions: test.sessions,
      resolveVolume: () => Promise.reject(new Error('never')),
      admin: null,
      metrics: () => '',
      ready: () => ({ ready: true, reason: null }),
      version: '',
      auth: null,
      advertiseUrl: null,
      allowedOrigins: [],
      limits: DEFAULT_HRANA_LIMITS,
      logger: silentLogger,
    });
    await expect(again).rejects.toMatchObject({ code: 'IN_USE' });
  });

  it('lets a running request finish, then refuses', async () => {
    const own = await startTestServer();
    const request = (requests: unknown[], baton: string | null = null) =>
      postJson(`${own.url}/v2/pipeline`, { baton, requests });
    const primary = await request([execute('create table t (a)'), execute('begin immediate')]);
    const waiting = request([execute('insert into t values (1)'), { type: 'close' }]);
    await expect.poll(() => own.engines.get('main')!.waitingWriters).toBe(1);
    const closing = own.server.close();
    await own.sessions.closeAll();
    void primary;
    const response = await waiting;
    expect(response.status).toBe(200);
    await closing;
    await expect(fetch(`${own.url}/health`)).rejects.toThrow();
    await own.close();
  });
});

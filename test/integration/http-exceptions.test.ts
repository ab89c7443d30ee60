/** HTTP/1.0 works, and an exception in a request ends only that request. Vitest fails on any that escapes. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { JSON_ENCODING } from '../../compute-node/server/hrana/json-encoding.ts';
import { requestBugCount } from '../../src/adapters/request-bugs.ts';
import { toLsn } from '../../src/log/lsn.ts';
import { execute } from '../support/clients/hrana-requests.ts';
import { startTestServer, type TestServer } from '../support/clients/hrana-server.ts';
import { postJson, RawWs } from '../support/clients/raw-clients.ts';
import { MemoryEngine } from '../support/engine/memory-engine.ts';
import { rawRequest } from '../support/clients/raw-http.ts';

let first: TestServer;
let second: TestServer;

beforeAll(async () => {
  const engine = new MemoryEngine();
  const secret = 'of the cluster';
  second = await startTestServer({ engine, member: { incarnation: 'two~00000001', secret } });
  first = await startTestServer({
    engine,
    member: { incarnation: 'one~00000001', secret },
    acceptPeer: () => Promise.reject(new Error('a bug')),
    admin: (request, response) => {
      if (request.url === '/-/value') toLsn(-1);
      // In HTTP/1.0 this header makes the error response throw as well.
      if (request.url === '/-/twice') response.setHeader('trailer', 'x');
      if (request.url === '/-/late') return void response.end().write('more');
      if (request.url === '/-/midway') response.writeHead(200);
      throw request.url === '/-/null' ? null : new Error('a bug');
    },
  });
});

afterEach(() => void vi.restoreAllMocks());
afterAll(() => Promise.all([first.close(), second.close()]));

describe('a cursor', () => {
  const cursor = (baton: string | null): string =>
    JSON.stringify({ baton, batch: { steps: [{ stmt: { sql: 'SELECT 41 + 1' } }] } });

  it.each([
    ['HTTP/1.0', false],
    ['HTTP/1.1', true],
    ['HTTP/2.0', false],
  ])('works in %s, directly and through another compute node', async (version, hasTrailer) => {
    const before = requestBugCount();
    const opened = await postJson(`${first.url}/v3/pipeline`, { requests: [execute('SELECT 1')] });
    for (const [server, baton] of [
      [first, null],
      [second, opened.body.baton],
    ] as const) {
      const response = await rawRequest(server.url, `POST /v3/cursor ${version}`, cursor(baton));
      expect(response).toMatchObject({ status: 200, failure: null });
      expect(response.body).toMatch(/"42".*step_end/s);
      expect(response.head.includes('trailer: tidemark-lsn')).toBe(hasTrailer);
      expect(/tidemark-lsn: \d+/.test(response.body)).toBe(hasTrailer);
    }
    expect(requestBugCount()).toBe(before);
  });
});

describe('an exception', () => {
  it.each([
    ['/-/plain', { status: 500 }],
    ['/-/null', { status: 500 }],
    ['/-/value', { status: 500 }],
    ['/-/late', { status: 200 }],
    ['/-/twice', { status: 0 }],
    ['/-/midway', { failure: 'ECONNRESET' }],
  ])('at %s ends that request, and is logged and counted', async (path, expected) => {
    const before = requestBugCount();
    expect(await rawRequest(first.url, `GET ${path} HTTP/1.0`)).toMatchObject(expected);
    expect(requestBugCount()).toBeGreaterThan(before);
    expect(first.logged).toContain(`GET ${path} failed unexpectedly`);
    expect((await fetch(`${first.url}/health`)).status).toBe(200);
  });

  it('in an upgrade ends that connection', async () => {
    const socket = connect(first.server.port, '127.0.0.1').on('error', () => undefined);
    socket.write('GET /-/peer HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n');
    await once(socket.resume(), 'close');
    expect(first.logged).toContain('the upgrade of /-/peer failed unexpectedly');
  });

  it('in the response to a WebSocket request fails only that request', async () => {
    const socket = await RawWs.open(first.wsUrl);
    await socket.ask({ type: 'open_stream', stream_id: 1 });
    const before = requestBugCount();
    vi.spyOn(JSON_ENCODING, 'responseOk').mockImplementationOnce(() => {
      throw new RangeError('a bug');
    });
    expect(await socket.execute(1, 'SELECT 1')).toMatchObject({ error: { code: 'INTERNAL' } });
    expect(await socket.execute(1, 'SELECT 1')).toMatchObject({ type: 'response_ok' });
    expect(requestBugCount()).toBe(before + 1);
    socket.close();
  });
});

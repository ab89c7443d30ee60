/** Tests HTTP as bytes on the wire: connections, bodies, limits and interruptions. */
import { connect, type Socket } from 'node:net';
import { brotliCompressSync, deflateRawSync, deflateSync, gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { execute, integer, pipelinesTo } from '../support/clients/hrana-requests.ts';
import { NO_IDLE_TIMEOUT, startTestServer, type TestServer } from '../support/clients/hrana-server.ts';
import { postJson } from '../support/clients/raw-clients.ts';

let test: TestServer;
let url: string;
const { one, pipeline } = pipelinesTo(() => url);

beforeAll(async () => {
  test = await startTestServer({
    sessionLimits: NO_IDLE_TIMEOUT,
    volumes: ['main', 'dev'],
    hranaLimits: { maxRequestBytes: 1 << 20, maxResponseBytes: 1 << 20 },
    admin: (request, response) => {
      response.end(`admin ${request.method} ${request.url}`);
    },
  });
  url = test.url;
});

afterAll(() => test.close());

describe('HTTP', () => {
  /** Sends `requests` one after another over one connection, and returns the responses. */
  const converse = async (...requests: string[]): Promise<string[]> => {
    const socket = connect(test.server.port, '127.0.0.1');
    const responses: string[] = [];
    for (const request of requests) {
      socket.write(request);
      responses.push(await new Promise((resolve) => socket.once('data', (data) => resolve(String(data)))));
    }
    socket.destroy();
    return responses;
  };
  const body = '{"statements": ["select 42"]}';
  const h2c =
    'host: x\r\nconnection: Upgrade, HTTP2-Settings\r\nupgrade: h2c\r\nhttp2-settings: AAMAAABk\r\n';

  it('is answered although the client asks for HTTP/2, and the connection stays open', async () => {
    const responses = await converse(
      `POST / HTTP/1.1\r\n${h2c}content-length: ${body.length}\r\n\r\n${body}`,
      `GET /v2 HTTP/1.1\r\n${h2c}\r\n`,
      `POST / HTTP/1.1\r\n${h2c}transfer-encoding: chunked\r\n\r\n1d\r\n${body}\r\n0\r\nx-trailer: 1\r\n\r\n`,
      `OPTIONS /v2/pipeline HTTP/1.1\r\n${h2c}\r\n`,
      `GET /-/status HTTP/1.1\r\n${h2c}\r\n`,
      `POST / HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: websocket\r\ncontent-length: ${body.length}\r\n\r\n${body}`,
    );
    expect(responses.map((response) => /^HTTP\/1.1 (\d+)/.exec(response)?.[1])).toEqual([
      ...['200', '200', '200', '204', '200', '200'],
    ]);
    for (const at of [0, 2, 5]) expect(responses[at]).toContain('[[42]]');
  });

  it('accepts Expect: 100-continue, and request targets with an origin', async () => {
    const [go, response, absolute, server] = await converse(
      `POST / HTTP/1.1\r\nhost: x\r\nexpect: 100-continue\r\ncontent-length: ${body.length}\r\n\r\n`,
      body,
      'GET http://x:1/v3?a=/b HTTP/1.1\r\nhost: x\r\n\r\n',
      'OPTIONS * HTTP/1.1\r\nhost: x\r\n\r\n',
    );
    expect(go).toContain('100 Continue');
    expect(response).toContain('[[42]]');
    expect(absolute).toContain('Hrana over HTTP');
    expect(server).toContain('HTTP/1.1 204');
  });

  it('answers HEAD without a body, and lists the allowed methods', async () => {
    for (const path of ['/', '/v3', '/health', '/-/status']) {
      const head = await fetch(url + path, { method: 'HEAD' });
      expect([path, head.status, await head.text()]).toEqual([path, 200, '']);
    }
    const refused = await fetch(`${url}/v2/pipeline`, { method: 'PUT', body: '{}' });
    expect([refused.status, refused.headers.get('allow')]).toEqual([405, 'POST, OPTIONS']);
  });
});

describe('limits and damage', () => {
  it.each([1_100_000, 80_000_000])('report the limit to a client that sends %i bytes', async (size) => {
    const response = await postJson(`${url}/v2/pipeline`, { pad: 'x'.repeat(size) });
    expect(response).toMatchObject({
      status: 413,
      body: { code: 'TOO_LARGE', message: expect.stringContaining('larger than 1 MiB') },
    });
  });

  it.each([
    ['that is too large', '/v2/pipeline', 413],
    ['for which there is no endpoint', '/v3/what', 404],
  ])(
    'read to the end of a body %s, because the client reads the response only then',
    async (_what, path, status) => {
      const socket = connect(test.server.port, '127.0.0.1');
      const length = 30_000_000;
      socket.write(
        `POST ${path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: ${length}\r\n\r\n`,
      );
      const piece = Buffer.alloc(1_000_000, ' ');
      for (let sent = 0; sent < length; sent += piece.length) {
        await new Promise<void>((resolve, reject) =>
          socket.write(piece, (error) => (error == null ? resolve() : reject(error))),
        );
      }
      let response = '';
      for await (const chunk of socket) response += String(chunk);
      expect(response).toMatch(new RegExp(`^HTTP/1.1 ${status} `));
      expect(JSON.parse(response.slice(response.indexOf('\r\n\r\n')))).toHaveProperty('code');
    },
  );

  it('read a body as UTF-8, or not at all', async () => {
    const request = async (body: Uint8Array) => {
      const response = await fetch(url, { method: 'POST', body: new Uint8Array(body) });
      return { status: response.status, body: await response.json() };
    };
    const text = `{"statements": ["select 'é'"]}`;
    expect(await request(Buffer.from(`\ufeff${text}`))).toMatchObject({
      status: 200,
      body: [{ results: { rows: [['é']] } }],
    });
    for (const encoding of ['latin1', 'utf16le'] as const) {
      expect(
        await request(Buffer.from(`\ufeff${text}`.slice(encoding === 'latin1' ? 1 : 0), encoding)),
      ).toMatchObject({
        status: 400,
        body: { code: 'BAD_REQUEST', message: expect.stringContaining('not in UTF-8') },
      });
    }
  });

  const compressed = { gzip: gzipSync, br: brotliCompressSync, deflate: deflateSync, raw: deflateRawSync };
  it.each(Object.entries(compressed))('read a body in %s', async (name, compress) => {
    const headers = { 'content-encoding': name === 'raw' ? 'deflate' : name };
    const request = async (body: string) => {
      const response = await fetch(url, { method: 'POST', headers, body: new Uint8Array(compress(body)) });
      return { status: response.status, body: await response.json() };
    };
    expect(await request('{"statements": ["select 5"]}')).toMatchObject({
      body: [{ results: { rows: [[5]] } }],
    });
    expect(await request(`{"pad": "${'x'.repeat(2_000_000)}"}`)).toMatchObject({ status: 413 });
  });

  it('refuse a body in another compression, or one that is not what it says', async () => {
    const unknown = await postJson(`${url}/v2/pipeline`, '{}', { 'content-encoding': 'zstd' });
    expect(unknown).toMatchObject({ status: 415, body: { code: 'UNSUPPORTED' } });
    expect(unknown.headers.get('accept-encoding')).toBe('gzip, deflate, br');
    const broken = await postJson(`${url}/v2/pipeline`, '{}', { 'content-encoding': 'gzip' });
    expect(broken).toMatchObject({ status: 400, body: { code: 'BAD_REQUEST' } });
  });

  it.each([
    ['in the middle', ''],
    ['in the middle of its next request', 'GET /he'],
  ])('close the stream of a client that goes away %s', async (_when, next) => {
    await one('create table if not exists gone (a)');
    const primary = await pipeline([execute('begin immediate')]);
    const body = JSON.stringify({ requests: [execute('insert into gone values (1)')] });
    const socket = connect(test.server.port, '127.0.0.1');
    const head = `POST /v2/pipeline HTTP/1.1\r\nhost: x\r\ncontent-length: ${body.length}\r\n\r\n`;
    socket.write(head + body + next);
    const engine = test.engines.get('main')!;
    await expect.poll(() => engine.waitingWriters).toBe(1);
    socket.destroy();
    await expect.poll(() => engine.waitingWriters).toBe(0);
    await pipeline([execute('rollback'), { type: 'close' }], primary.body.baton);
    expect((await one('select count(*) from gone')).response.result.rows).toEqual([[integer(0)]]);
  });

  it('survive garbage instead of HTTP', async () => {
    const socket = connect(test.server.port, '127.0.0.1');
    socket.write('\x16\x03\x01garbage\r\n\r\n');
    const response = await new Promise<string>((resolve) =>
      socket.once('data', (data) => resolve(data.toString())),
    );
    expect(response).toContain('400');
    socket.destroy();
  });
});

describe('a connection that breaks off or sends garbage', () => {
  /** Returns all data that arrives until the server closes the connection. */
  const allFrom = (socket: Socket): Promise<string> =>
    new Promise((resolve) => {
      let all = '';
      socket.on('data', (data) => {
        all += data.toString();
      });
      socket.on('error', () => undefined);
      socket.on('close', () => resolve(all));
    });
  const post = (path: string, body: string, length = body.length) =>
    `POST ${path} HTTP/1.1\r\nhost: x\r\ncontent-length: ${length}\r\n\r\n${body}`;

  it.each([
    ['in a head', 'GET /health HTTP/1.1'],
    ['in a body', post('/', '{"statements"', 100)],
  ])('gets an error %s, also when it was kept alive', async (_where, half) => {
    const own = await startTestServer({ hranaLimits: { receiveRequestMs: 300 } });
    const socket = connect(own.server.port, '127.0.0.1');
    const responses = allFrom(socket);
    socket.write('GET /health HTTP/1.1\r\nhost: x\r\n\r\n');
    await new Promise((resolve) => socket.once('data', resolve));
    socket.write(half);
    expect((await responses).match(/HTTP\/1.1 \d+/g)).toEqual(['HTTP/1.1 200', 'HTTP/1.1 408']);
    await own.close();
  });

  it('is left to the time limit that its request has set', async () => {
    const own = await startTestServer({
      hranaLimits: { receiveRequestMs: 200 },
      admin: async (request, response) => {
        request.setTimeout(5_000);
        for await (const _chunk of request);
        response.end('taken');
      },
    });
    const socket = connect(own.server.port, '127.0.0.1');
    socket.write(post('/-/upload', 'half', 8));
    await new Promise((resolve) => setTimeout(resolve, 700));
    socket.write('half');
    const reply = await new Promise<string>((resolve) =>
      socket.once('data', (data) => resolve(data.toString())),
    );
    expect(reply).toMatch(/^HTTP\/1.1 200.*taken/s);
    socket.destroy();
    await own.close();
  });

  it('gets no second response inside the one in progress', async () => {
    const endless = 'with recursive c(n) as (select 1 union all select n+1 from c) select n from c';
    const socket = connect(test.server.port, '127.0.0.1');
    const responses = allFrom(socket);
    socket.write(post('/v3/cursor', JSON.stringify({ batch: { steps: [{ stmt: { sql: endless } }] } })));
    await new Promise((resolve) => socket.once('data', resolve));
    socket.write('garbage\r\n\r\n');
    expect((await responses).match(/HTTP\/1.1 \d+/g)).toEqual(['HTTP/1.1 200']);
    await expect.poll(() => test.sessions.busyCount).toBe(0);
  });

  it('gets the response to its earlier request', async () => {
    const socket = connect(test.server.port, '127.0.0.1');
    const responses = allFrom(socket);
    socket.write(`${post('/', '{"statements":["select 17"]}')}garbage\r\n\r\n`);
    expect(await responses).toMatch(/^HTTP\/1.1 200.*\[\[17\]\].*\]$/s);
  });
});

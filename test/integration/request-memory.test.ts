/** Large requests share one budget, over HTTP and WebSocket, and return it however they end. */
import { once } from 'node:events';
import { request } from 'node:http';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { KIB, MIB } from '../../src/base/limits.ts';
import { startTestServer, type TestServer } from '../support/clients/hrana-server.ts';

let server: TestServer;

beforeAll(async () => {
  server = await startTestServer({
    hranaLimits: { maxRequestBytes: MIB, maxBufferedRequestBytes: 1_170 * KIB },
  });
});

afterAll(() => server.close());

const stmtOf = (kib: number) => ({
  sql: 'SELECT length(?)',
  args: [{ type: 'text', value: 'x'.repeat(kib * KIB) }],
});

async function overHttp(kib: number, isCompressed = false): Promise<string> {
  const body = JSON.stringify({ stmt: stmtOf(kib) });
  const response = await fetch(`${server.url}/v1/execute`, {
    method: 'POST',
    ...(isCompressed ? { body: gzipSync(body), headers: { 'content-encoding': 'gzip' } } : { body }),
  });
  return ((await response.json()) as { code?: string }).code ?? 'ok';
}

/** Sends three requests, one after the other. Returns the close code if the server closes the socket. */
async function overWebSocket(kib: number): Promise<string> {
  const socket = new WebSocket(server.wsUrl, 'hrana2');
  const closed = once(socket, 'close').then(([code]) => String(code));
  const send = (message: object) => {
    socket.send(JSON.stringify(message));
    return Promise.race([closed, once(socket, 'message').then(([data]) => JSON.parse(data).type)]);
  };
  await once(socket, 'open');
  await send({ type: 'hello', jwt: null });
  let outcome = await send({
    type: 'request',
    request_id: 0,
    request: { type: 'open_stream', stream_id: 1 },
  });
  for (let id = 1; id <= 3 && outcome === 'response_ok'; id += 1)
    outcome = await send({
      type: 'request',
      request_id: id,
      request: { type: 'execute', stream_id: 1, stmt: stmtOf(kib) },
    });
  socket.close();
  await closed;
  return outcome;
}

it('refuses large requests while an upload holds the budget, and takes them once its client has gone', async () => {
  const upload = request(`${server.url}/v1/execute`, { method: 'POST' }).on('error', () => {});
  await new Promise((resolve) => upload.write(' '.repeat(200 * KIB), resolve));
  // A few round trips let the server read the upload, which would otherwise be the one to be refused.
  for (let i = 0; i < 5; i += 1) await overHttp(1);
  expect(await overHttp(1_000)).toBe('OVERLOADED');
  expect([await overHttp(1_000, true), await overWebSocket(1_000)]).toEqual(['OVERLOADED', '1013']);
  expect([await overHttp(10), await overWebSocket(10)]).toEqual(['ok', 'response_ok']);
  upload.destroy();
  await expect.poll(() => overHttp(1_000)).toBe('ok');
  expect([await overHttp(1_000, true), await overWebSocket(1_000), await overHttp(1_000)]).toEqual([
    'ok',
    'response_ok',
    'ok',
  ]);
});

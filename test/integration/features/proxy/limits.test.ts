/** What one client can do to the proxy, and to a node by speaking as a proxy: bad messages, floods and stalls. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { ProxyCluster } from '../../../../client/features/proxy/cluster.ts';
import { SocketStreams } from '../../../../client/features/proxy/socket-streams.ts';
import { StoredTexts } from '../../../../client/features/proxy/stored-texts.ts';
import type { Tokens } from '../../../../compute-node/server/access/tokens.ts';
import { SessionStream } from '../../../../compute-node/session/session-stream.ts';
import { PROXY_HEADER, type ProxyMessage, REPORT_PATH } from '../../../../src/access/proxy-protocol.ts';
import { settled, type TestServerOptions } from '../../../support/clients/hrana-server.ts';
import { postJson, RawWs } from '../../../support/clients/raw-clients.ts';
import { startReportingServer, startTestProxy } from '../../../support/features/proxy/proxied-nodes.ts';
import { until } from '../../../support/until.ts';

async function openSocket(url: string): Promise<RawWs> {
  const ws = await RawWs.open(`${url.replace('http', 'ws')}/main/`);
  onTestFinished(() => ws.webSocket.terminate());
  return ws;
}

it('closes only the socket of a message with a field of the wrong kind', async () => {
  const proxy = await startTestProxy({ urls: [(await startReportingServer('node', {})).url] });
  const values = ['é'.repeat(100), 2 ** 31, 0.5, null, { toString: null }];
  const fields = [
    ['open_stream', 'stream_id'],
    ['execute', 'stream_id'],
    ['fetch_cursor', 'cursor_id'],
    ['store_sql', 'sql_id'],
  ] as const;
  for (const [type, field] of fields) {
    for (const value of values) {
      const ws = await openSocket(proxy.url);
      ws.post({ type, [field]: value });
      expect(await ws.closed).toEqual({ code: 1007, reason: `${field} must be a 32-bit integer` });
    }
  }
  const ws = await openSocket(proxy.url);
  await ws.ask({ type: 'open_stream', stream_id: 1 });
  ws.post({ type: '€'.repeat(100), stream_id: 1 });
  expect((await ws.closed).code).toBe(1007);
  expect(proxy.logged.join()).not.toContain('bug');
});

it('outlasts random requests', async () => {
  const proxy = await startTestProxy({ urls: [(await startReportingServer('node', {})).url] });
  let seed = 1;
  const pick = <T>(values: readonly T[]): T => {
    seed = (seed * 48_271) % 0x7fff_ffff;
    return values[seed % values.length] as T;
  };
  const types = ['stream', 'cursor'].flatMap((noun) => [`open_${noun}`, `close_${noun}`]);
  types.push('store_sql', 'close_sql', 'fetch_cursor', 'sequence', 'describe', 'execute');
  const id = (): unknown => pick([1, 1, 1, 1, 1, 1, 1, 2, 2, pick(['é'.repeat(100), null, []])]);
  for (let round = 0; round < 40; round += 1) {
    const ws = await openSocket(proxy.url);
    ws.post({ type: 'open_stream', stream_id: 1 });
    for (let i = 0; i < 8; i += 1) {
      const sql = pick(['SELECT 1', null, { toString: null }]);
      ws.post({ type: pick(types), stream_id: id(), cursor_id: id(), sql_id: id(), sql });
    }
    ws.send('the end');
    await ws.closed;
  }
  expect(proxy.logged.join()).not.toContain('bug');
});

it('serves the others when a bug throws while it handles one client', async () => {
  const proxy = await startTestProxy({ urls: [(await startReportingServer('node', {})).url] });
  const [unlucky, other] = [await openSocket(proxy.url), await openSocket(proxy.url)];
  using _ = vi.spyOn(SocketStreams.prototype, 'onResponse').mockImplementationOnce(() => {
    throw new Error('a bug');
  });
  unlucky.post({ type: 'open_stream', stream_id: 1 });
  await unlucky.closed;
  expect((await other.ask({ type: 'open_stream', stream_id: 1 })).type).toBe('response_ok');
});

async function speakAsProxy(options: TestServerOptions) {
  const node = await startReportingServer('node', options);
  const ws = new WebSocket(node.wsUrl, ['hrana3'], { headers: { [PROXY_HEADER]: 'test' } });
  onTestFinished(() => ws.terminate());
  await once(ws, 'open');
  ws.send(JSON.stringify({ type: 'hello' }));
  await once(ws, 'message');
  return {
    ws,
    tell: (message: ProxyMessage) => ws.send(JSON.stringify(message), { binary: true }),
    post: (request: object) => ws.send(JSON.stringify({ type: 'request', request_id: 1, request })),
  };
}

it("stops reading a proxy's messages that wait behind a request", async () => {
  const { post, tell } = await speakAsProxy({
    resolveVolume: () => new Promise(() => undefined),
    hranaLimits: { maxOutstandingRequestBytes: 10_000 },
  });
  using repeat = vi.spyOn(SessionStream.prototype, 'repeat');
  post({ type: 'open_stream', stream_id: 1 });
  for (let i = 0; i < 5_000; i += 1) tell({ type: 'repeat', stream: 1, repetition: 'alone' });
  await until(() => repeat.mock.calls.length > 0);
  expect(await settled(() => repeat.mock.calls.length)).toBeLessThan(5_000);
});

it('drops the cursor of a resumed stream with that stream', async () => {
  const { ws, post, tell } = await speakAsProxy({});
  tell({ type: 'resume', stream: 1, holds: 'cursor', cursor: 7 });
  post({ type: 'close_stream', stream_id: 1 });
  post({ type: 'close_cursor', cursor_id: 7 });
  expect(String(await once(ws, 'close'))).toContain('there is no cursor 7');
});

it('keeps no copy of all stored SQL for each pending request', () => {
  const streams = new SocketStreams();
  const before = process.memoryUsage().heapUsed;
  for (let id = 0; id < 3_000; id += 1)
    streams.add(
      { request_id: id, request: { type: 'store_sql', sql_id: id, sql: 'SELECT 1' } },
      Buffer.alloc(0),
    );
  expect(process.memoryUsage().heapUsed - before).toBeLessThan(30_000_000);
});

it('counts a closed text for as long as a request may mean it', () => {
  const texts = new StoredTexts();
  for (const sql of ['old', null, 'new']) texts.change(5, sql);
  texts.keepFrom(1);
  expect([0, 1, 2, 3].map((version) => texts.at(version).get(5)?.sql)).toEqual([
    undefined,
    'old',
    undefined,
    'new',
  ]);
  expect(texts.closedBytes).toBeGreaterThan(0);
  texts.keepFrom(2);
  expect(texts.closedBytes).toBe(0);
});

it.each([
  ['headers', 'POST /main/ HTTP/1.1\r\nhost: localhost\r\n'],
  ['body', 'POST /main/ HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\n{'],
])('closes a connection that stalls in its %s', async (_, start) => {
  const { url } = await startTestProxy({
    urls: [(await startReportingServer('node', {})).url],
    stalledMs: 50,
  });
  const socket = connect(Number(new URL(url).port), '127.0.0.1').resume();
  socket.write(start);
  await once(socket, 'close');
  expect(socket.readableEnded).toBe(true);
});

it('keeps only a token that the node has checked', async () => {
  const node = await startReportingServer('node', { token: 'right', primaryOf: () => 'node' });
  const { url } = await startTestProxy({ urls: [node.url] });
  using noteToken = vi.spyOn(ProxyCluster.prototype, 'noteToken');
  for (const more of [{ 'x-authorization': 'Bearer wrong' }, null])
    await postJson(`${url}/main/`, { statements: ['SELECT 1'] }, { authorization: 'Bearer right', ...more });
  expect(noteToken.mock.calls).toEqual([['Bearer right']]);
});

it.each([
  ['current', []],
  ['revoked', null],
])("reports the nodes' URLs for a group's %s token as %j", async (key, urls) => {
  const groups = {
    check: async (group: { key: string }) => {
      if (group.key === 'revoked') throw new Error('revoked');
    },
  };
  const node = await startReportingServer('node', {
    tokens: { check: () => ({ group: { key } }) } as unknown as Tokens,
    boundTokens: (() => ({ groups })) as unknown as TestServerOptions['boundTokens'],
  });
  const { body } = await postJson(`${node.url}${REPORT_PATH}`, '', { authorization: 'Bearer any' });
  expect(body.urls).toEqual(urls);
});

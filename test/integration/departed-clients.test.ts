/** Nothing starts or keeps running for a client that has left, except what it sent before it closed its WebSocket properly. */
import { connect } from 'node:net';
import { createClient } from '@libsql/client';
import { afterAll, afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { STOP_TIMEOUT_MS } from '../../compute-node/engine/batch-run.ts';
import { ClientConnection } from '../../compute-node/engine/volume/client-connection.ts';
import { startEngineServer } from '../support/clients/engine-server.ts';
import { NO_IDLE_TIMEOUT, startTestServer, type TestServerOptions } from '../support/clients/hrana-server.ts';
import { RawWs } from '../support/clients/raw-clients.ts';

const direct = await startEngineServer({ sessionLimits: NO_IDLE_TIMEOUT });
const { engine } = direct;
const observer = createClient({ url: direct.url });
const INSERT = 'INSERT INTO t VALUES (1)';
/** With WITH first, it could go to a reader thread and back, and a later write could pass it meanwhile. */
const ENDLESS =
  'INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n';
const running = (): string[] => engine.running.list().map(({ sql }) => sql);
const rowCount = async () => (await observer.execute('SELECT count(*) FROM t')).rows[0]?.[0];

beforeEach(() => observer.executeMultiple('DROP TABLE IF EXISTS t; CREATE TABLE t (a)'));
afterEach(() => {
  for (const { id } of engine.running.list()) engine.running.kill(id);
});
afterAll(() => direct.close());

async function start(options: TestServerOptions = {}) {
  const server = await startTestServer({ engine, ...options });
  onTestFinished(() => server.close());
  return server;
}

/** Sends a call as `@libsql/client` does, with the end of its stream. */
function call(socket: RawWs, id: number, ...statements: string[]): void {
  socket.post({ type: 'open_stream', stream_id: id });
  for (const sql of statements) socket.post({ type: 'execute', stream_id: id, stmt: { sql } });
  socket.post({ type: 'close_stream', stream_id: id });
}

function post(path: string, sql: string): string {
  const stmt = { sql };
  const fields = {
    stmt,
    statements: [sql],
    batch: { steps: [{ stmt }] },
    requests: [{ type: 'execute', stmt }],
  };
  const body = JSON.stringify(fields);
  return `POST /${path} HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
}

it('stops the running and the waiting requests of a WebSocket that has vanished', async () => {
  const server = await start();
  const socket = await RawWs.open(server.wsUrl);
  call(socket, 1, ENDLESS, INSERT);
  await expect.poll(running).toEqual([ENDLESS]);
  socket.webSocket.terminate();
  await expect.poll(() => server.sessions.count).toBe(0);
  expect(await rowCount()).toBe(0);
});

it('notices that a client has vanished while its socket is not read', async () => {
  const server = await start({ hranaLimits: { maxOutstandingRequestBytes: 10_000, pingIntervalMs: 500 } });
  const socket = await RawWs.open(server.wsUrl);
  call(socket, 1, ENDLESS, ...Array.from({ length: 12 }, () => `${INSERT} -- ${'x'.repeat(20_000)}`));
  await expect.poll(running).toEqual([ENDLESS]);
  socket.webSocket.terminate();
  await expect.poll(() => server.sessions.count).toBe(0);
  expect(await rowCount()).toBe(0);
});

it("never starts a write whose client has left while another client's statement ran", async () => {
  const server = await start();
  const [long, waiting] = [await RawWs.open(server.wsUrl), await RawWs.open(server.wsUrl)];
  call(long, 1, ENDLESS);
  await expect.poll(() => engine.running.list()[0]?.ageMs).toBeGreaterThan(100);
  call(waiting, 1, INSERT);
  await expect.poll(() => engine.running.list()[1]?.ageMs).toBeGreaterThan(100);
  waiting.webSocket.terminate();
  await expect.poll(() => server.server.webSockets).toBe(1);
  long.webSocket.terminate();
  await expect.poll(() => server.sessions.count).toBe(0);
  expect(await rowCount()).toBe(0);
});

it('finishes what a client has sent before it closed its WebSocket', async () => {
  const server = await start();
  const holder = await observer.transaction('write');
  await holder.execute('SELECT 1');
  const socket = await RawWs.open(server.wsUrl);
  const onUnattended = vi.spyOn(ClientConnection.prototype, 'onUnattended');
  onTestFinished(() => onUnattended.mockRestore());
  call(socket, 1, INSERT, INSERT);
  socket.webSocket.close();
  await expect.poll(() => server.server.webSockets).toBe(0);
  await holder.commit();
  await expect.poll(rowCount).toBe(2);
  // An overload must refuse neither request.
  expect(onUnattended.mock.calls).toEqual([[false], [false]]);
});

it.each(['', 'v1/execute', 'v1/batch', 'v2/pipeline', 'v3/cursor'])(
  'never starts POST /%s if its client leaves while the volume opens',
  async (path) => {
    let open: (() => void) | undefined;
    const server = await start({
      resolveVolume: async (name) => {
        await new Promise<void>((resolve) => {
          open = resolve;
        });
        return { name, connect: () => engine.connect({ readonly: false }) };
      },
    });
    const socket = connect(server.server.port, '127.0.0.1').resume();
    socket.write(post(path, INSERT));
    await expect.poll(() => open).toBeDefined();
    await new Promise((resolve) => socket.end().once('close', resolve));
    await fetch(`${server.url}/health`);
    open?.();
    await expect.poll(() => server.sessions.count).toBe(0);
    expect(await rowCount()).toBe(0);
  },
);

it('stops an HTTP request that was pipelined behind another', async () => {
  const server = await start();
  const socket = connect(server.server.port, '127.0.0.1');
  socket.write(post('v1/execute', ENDLESS) + post('v2/pipeline', ENDLESS) + post('v1/execute', ENDLESS));
  await expect.poll(running).toHaveLength(3);
  socket.destroy();
  await expect.poll(() => server.sessions.count).toBe(0);
  expect(running()).toEqual([]);
});

it('neither runs a killed write that waits for another statement, nor reopens the volume for it', async () => {
  const long = observer.execute(ENDLESS).catch((error: Error) => error.message);
  await expect.poll(() => engine.running.list()[0]?.ageMs).toBeGreaterThan(100);
  const waiting = observer.execute(INSERT).catch((error: Error) => error.message);
  await expect.poll(running).toEqual([ENDLESS, INSERT]);
  const [first, second] = engine.running.list();
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  engine.running.kill(second?.id ?? '');
  vi.advanceTimersByTime(STOP_TIMEOUT_MS).useRealTimers();
  engine.running.kill(first?.id ?? '');
  expect(await Promise.all([long, waiting])).toEqual([
    expect.stringContaining('KILLED'),
    expect.stringContaining('KILLED'),
  ]);
  expect(await rowCount()).toBe(0);
});

/** Small requests, cursors, stored SQL and connections slow down at their budgets, and are refused only without spare memory. */
import { request } from 'node:http';
import { Socket } from 'node:net';
import { afterEach, expect, it, onTestFinished } from 'vitest';
import type { FromPrimary } from '../../compute-node/peers/messages.ts';
import { ASSURED_BATCHES, ServedConnection } from '../../compute-node/peers/served-connection.ts';
import { ASSURED_SOCKETS, ClientSockets } from '../../compute-node/server/transport/client-sockets.ts';
import { nodeTimers } from '../../src/adapters/timers.ts';
import { memoryAllowance, setMemoryAllowance } from '../../src/adapters/process-memory.ts';
import { KIB, MIB } from '../../src/base/limits.ts';
import {
  NO_IDLE_TIMEOUT,
  settled,
  startTestServer,
  type TestServerOptions,
} from '../support/clients/hrana-server.ts';
import { postJson, RawWs } from '../support/clients/raw-clients.ts';

const AMPLE = memoryAllowance();
const INSERT = {
  sql: 'INSERT INTO t VALUES (length(?))',
  args: [{ type: 'text', value: 'x'.repeat(30 * KIB) }],
};
const ROWS =
  'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100000) SELECT hex(zeroblob(500)) FROM n';
const times = <T>(count: number, make: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i));
const leaveNoSpareMemory = (): void => setMemoryAllowance({ ...AMPLE, ceilingBytes: 1 });

afterEach(() => setMemoryAllowance(AMPLE));

async function start(options: TestServerOptions) {
  const server = await startTestServer({
    volumes: ['main', 'other'],
    sessionLimits: NO_IDLE_TIMEOUT,
    ...options,
  });
  const sockets: RawWs[] = [];
  onTestFinished(async () => {
    for (const { webSocket } of sockets) webSocket.terminate();
    await server.close();
  });
  const connect = async (volume = 'main'): Promise<RawWs> => {
    const socket = await RawWs.open(`${server.wsUrl}/${volume}`);
    sockets.push(socket);
    await socket.ask({ type: 'open_stream', stream_id: 0 });
    return socket;
  };
  const lock = async (): Promise<RawWs> => {
    const holder = await connect();
    await holder.execute(0, 'CREATE TABLE t(a)');
    await holder.execute(0, 'BEGIN IMMEDIATE');
    return holder;
  };
  return { ...server, ...server.server.budgets, connect, lock };
}

it('stops reading the WebSockets of a crowded volume, but not its transaction, and serves them all', async () => {
  const { requestBudget, connect, lock } = await start({ hranaLimits: { maxBufferedRequestBytes: MIB } });
  const holder = await lock();
  const writers = await Promise.all(times(4, () => connect()));
  for (const writer of writers) times(50, () => writer.post({ type: 'execute', stream_id: 0, stmt: INSERT }));
  await expect.poll(() => requestBudget.usedBytes).toBeGreaterThan(MIB / 2);
  expect(await settled(() => requestBudget.usedBytes)).toBeLessThan(1.5 * MIB);
  // The COMMIT comes behind a request of its own connection that waits for it.
  await holder.ask({ type: 'open_stream', stream_id: 1 });
  times(4, () => holder.post({ type: 'execute', stream_id: 1, stmt: INSERT }));
  holder.post({ type: 'execute', stream_id: 0, stmt: { sql: 'COMMIT' } });
  for (const writer of writers)
    for (let i = 0; i < 50; i += 1) expect((await writer.next()).type).toBe('response_ok');
  await expect.poll(() => requestBudget.usedBytes).toBe(0);
});

it('lets small requests borrow, and then refuses only those of the volume that holds the most', async () => {
  const { url, engines, requestBudget, connect, lock } = await start({
    hranaLimits: { maxBufferedRequestBytes: 200 * KIB },
  });
  const holder = await lock();
  const post = async (volume: string, stmt: object): Promise<string> =>
    (await postJson(`${url}/${volume}/v1/execute`, { stmt })).body.code ?? 'ok';
  const waiting = times(20, () => post('main', INSERT));
  await expect.poll(() => engines.get('main')?.waitingWriters).toBe(20);
  leaveNoSpareMemory();
  expect(await post('main', INSERT)).toBe('OVERLOADED');
  const late = await connect();
  late.post({ type: 'execute', stream_id: 0, stmt: INSERT });
  expect((await late.closed).code).toBe(1013);
  expect(await post('other', { ...INSERT, sql: 'SELECT length(?)' })).toBe('ok');
  expect((await holder.execute(0, 'COMMIT')).type).toBe('response_ok');
  expect(new Set(await Promise.all(waiting))).toEqual(new Set(['ok']));
  await expect.poll(() => requestBudget.usedBytes).toBe(0);
  expect(requestBudget.refusals).toBe(2);
});

it('runs cursors less far ahead in a crowd, and ends new ones without spare memory', async () => {
  const { budget, connect } = await start({ hranaLimits: { maxBufferedResponseBytes: MIB } });
  const batch = { steps: [{ stmt: { sql: ROWS } }] };
  const open = async (): Promise<RawWs> => {
    const reader = await connect();
    await reader.ask({ type: 'open_cursor', stream_id: 0, cursor_id: 0, batch });
    return reader;
  };
  const fetchFrom = async (reader: RawWs) =>
    (await reader.ask({ type: 'fetch_cursor', cursor_id: 0, max_count: 10_000 })).response.entries;
  const readers = [await open(), await open(), await open()];
  await expect.poll(() => budget.usedBytes).toBeGreaterThan(1.5 * MIB);
  await settled(() => budget.usedBytes);
  expect((await fetchFrom(readers[2] as RawWs)).length).toBeLessThan(300);
  await settled(() => budget.usedBytes);
  leaveNoSpareMemory();
  const refused = await open();
  await expect.poll(() => budget.refusals).toBe(1);
  expect(await fetchFrom(refused)).toMatchObject([{ type: 'error', error: { code: 'RESPONSE_TOO_LARGE' } }]);
  for (const { webSocket } of readers) webSocket.terminate();
  await expect.poll(() => budget.usedBytes).toBe(0);
});

it('counts the rows of an HTTP cursor that nobody reads, and disconnects it without spare memory', async () => {
  const { url, budget } = await start({ hranaLimits: { maxBufferedResponseBytes: 100 * KIB } });
  const open = () => {
    const sent = request(`${url}/v3/cursor`, { method: 'POST' }, (response) =>
      response.on('error', () => {}),
    );
    return sent.on('error', () => {}).end(JSON.stringify({ batch: { steps: [{ stmt: { sql: ROWS } }] } }));
  };
  const first = open();
  await expect.poll(() => budget.usedBytes).toBeGreaterThan(0);
  first.destroy();
  await expect.poll(() => budget.usedBytes).toBe(0);
  leaveNoSpareMemory();
  const second = open();
  await expect.poll(() => budget.refusals).toBe(1);
  second.destroy();
});

it('limits the stored SQL of all connections together without spare memory', async () => {
  const { sessions, connect } = await start({ sessionLimits: { maxStoredSqlBytes: 1_000 } });
  const store = async (socket: RawWs): Promise<string> =>
    (await socket.ask({ type: 'store_sql', sql_id: 1, sql: 'x'.repeat(600) })).error?.code ?? 'ok';
  const [first, second, third] = [await connect(), await connect(), await connect()];
  expect([await store(first), await store(second)]).toEqual(['ok', 'ok']);
  leaveNoSpareMemory();
  expect(await store(third)).toBe('SQL_STORE_TOO_LARGE');
  for (const socket of [first, second]) socket.close();
  await expect.poll(() => sessions.storedSql.bytes).toBe(0);
  expect(await store(third)).toBe('ok');
});

it('keeps no more connections than it is assured of without spare memory', () => {
  const sockets = new ClientSockets(100_000, (socket) => socket.destroy());
  times(ASSURED_SOCKETS + 1, () => sockets.add(new Socket()));
  leaveNoSpareMemory();
  times(10, () => sockets.add(new Socket()));
  expect(sockets.count).toBe(ASSURED_SOCKETS + 1);
});

it('refuses further forwarded batches of a busy link without spare memory', async () => {
  const { engines } = await start({});
  const endOf = async (count: number) => {
    const sent: FromPrimary[] = [];
    const served = new ServedConnection({
      id: 1,
      opening: engines.get('main')!.connect({ readonly: false }),
      send: (message) => sent.push(message),
      nextPrimary: () => null,
      batches: { count },
      timers: nodeTimers,
      onBug: undefined,
    });
    const program = { kind: 'script', sql: 'SELECT 1' } as const;
    await served.run({ kind: 'run', connection: 1, run: 1, program, consistency: 'strong', minLsn: null });
    await served.close();
    return sent[0];
  };
  const done = { end: { kind: 'result' } };
  expect(await endOf(ASSURED_BATCHES)).toMatchObject(done);
  leaveNoSpareMemory();
  expect(await endOf(ASSURED_BATCHES - 1)).toMatchObject(done);
  expect(await endOf(ASSURED_BATCHES)).toMatchObject({ end: { error: { code: 'OVERLOADED' } } });
});

/**
 * Tests how operators list and kill running statements, and that a read ends when its client leaves. The
 * engine and the server are real.
 */
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Engine } from '../../compute-node/engine/api.ts';
import { ROUTE_TABLE } from '../../compute-node/main/route-table.ts';
import { openEngine } from '../support/engine/open-engine.ts';
import type { RunningStatement } from '../../compute-node/engine/running-batches.ts';
import { adminHandler } from '../../compute-node/server/admin/handler.ts';
import type { ComputeNode } from '../../compute-node/node.ts';
import { stepOf, testLimits } from '../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../support/engine/engine-worker.ts';
import { startTestServer, type TestServer } from '../support/clients/hrana-server.ts';
import { postJson, RawWs } from '../support/clients/raw-clients.ts';
import { MemoryVolume } from '../support/engine/memory-volume.ts';

const COUNTED = 'WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM g) SELECT max(i) FROM g';
const LISTED = 'WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM g) SELECT i, ? FROM g';
const SECRET = { type: 'text', value: 'a secret' };

let engine: Engine;
let volume: MemoryVolume;
let server: TestServer;

beforeEach(async () => {
  volume = new MemoryVolume();
  engine = await openEngine({ volume, workerUrl: engineWorkerUrl, limits: testLimits });
  const node = {
    running: [engine.running],
    timelines: {},
    requestFromOthers: () => Promise.resolve([]),
  } as unknown as ComputeNode;
  const identity = { computeId: 'c1', version: '0', url: '', uptimeMs: 0 };
  server = await startTestServer({ engine, admin: adminHandler(ROUTE_TABLE, node, identity) });
});

afterEach(async () => {
  await server.close();
  await engine.close();
});

async function statements(): Promise<readonly RunningStatement[]> {
  const response = await fetch(`${server.url}/-/statements`);
  return ((await response.json()) as { statements: RunningStatement[] }).statements;
}

/** Waits for a running statement and returns it. */
async function running(where: (statement: RunningStatement) => boolean = () => true) {
  for (;;) {
    const [statement] = await statements();
    if (statement !== undefined && where(statement)) return statement;
    await sleep(5);
  }
}

/** The reads are endless, so only `event` can end them. The benchmark `readers` measures how soon it does. */
async function expectEndAfter(event: () => void): Promise<void> {
  expect(engine.running.list()).toHaveLength(1);
  event();
  await expect.poll(() => engine.running.list()).toEqual([]);
}

const kill = (id: string) => postJson(`${server.url}/-/statements/${id}/kill`, {});
const pipeline = (sql: string, args: readonly object[] = []) =>
  postJson(`${server.url}/v3/pipeline`, { requests: [{ type: 'execute', stmt: { sql, args } }] });

/** Sends a request and does not read its response. */
async function post(path: string, body: object): Promise<Socket> {
  const socket = connect(server.server.port, '127.0.0.1');
  const text = JSON.stringify(body);
  socket.write(
    `POST ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${text.length}\r\n\r\n${text}`,
  );
  return socket;
}

describe('a running statement', () => {
  it('is listed with its age and without the values of its parameters', async () => {
    const response = pipeline(`${COUNTED} WHERE ? <> ''`, [SECRET]);
    const { id, ...statement } = await running(({ ageMs }) => ageMs > 20);
    expect(statement).toEqual({
      volume: volume.name,
      ageMs: expect.any(Number),
      waitsFor: null,
      sql: `${COUNTED} WHERE ? <> ''`,
    });
    await kill(id);
    await response;
  });

  it('shows how many pages it has changed', async () => {
    const response =
      pipeline(`CREATE TABLE endless AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)
      SELECT zeroblob(100000) FROM n WHERE i <= 100`);
    const { id, changedPages } = await running((statement) => (statement.changedPages ?? 0) > 1_000);
    expect(changedPages).toBeLessThan(2_600);
    await kill(id);
    await response;
  });

  it('is killed by its id, and its client learns who killed it', async () => {
    const response = pipeline(COUNTED);
    const { id } = await running();
    const killed = await kill(id);
    expect(killed.status).toBe(200);
    expect(killed.body).toMatchObject({ id, volume: volume.name, sql: COUNTED, ended: true });
    const [result] = (await response).body.results;
    expect(result).toMatchObject({ type: 'error', error: { code: 'KILLED' } });
    expect(result.error.message).toContain('cancelled by an operator');
    expect(await statements()).toEqual([]);

    expect((await kill(id)).body).toMatchObject({ code: 'STATEMENT_OVER' });
  });

  it('is distinguished from those of other compute nodes and incarnations', async () => {
    for (const id of ['1', 'k7m2qxab-1', 'k7m2qxab', '']) {
      expect((await kill(encodeURIComponent(id) || '%20')).body.code).toBe('STATEMENT_NOT_FOUND');
    }
  });

  it('is killed while its client reads nothing', async () => {
    const socket = await post('/v3/cursor', {
      batch: { steps: [{ stmt: { sql: LISTED, args: [SECRET] } }] },
    });
    const { id } = await running(({ waitsFor }) => waitsFor === 'client');
    expect((await kill(id)).body).toMatchObject({ ended: true, waitsFor: 'client' });
    let response = '';
    for await (const part of socket) {
      response = (response + String(part)).slice(-2_000);
      if (response.includes('"type":"error"')) break;
    }
    expect(response).toContain('KILLED');
  });

  it('that has written and waits for its quorum ends with an unknown outcome', async () => {
    await pipeline('CREATE TABLE t (x)');
    volume.hold();
    const response = pipeline('INSERT INTO t VALUES (?)', [SECRET]);
    const { id } = await running(({ waitsFor }) => waitsFor === 'quorum');
    expect((await kill(id)).body).toMatchObject({ ended: true });
    expect((await response).body.results[0].error.code).toBe('OUTCOME_UNKNOWN');
    volume.release();
  });
});

describe('a read ends with its client', () => {
  // Starts the thread for long reads in advance. Starting one is slow, and the read does not run meanwhile.
  beforeEach(async () => {
    await pipeline(COUNTED.replace('FROM g)', 'FROM g WHERE i < 1000000)'));
  });

  const execute = { requests: [{ type: 'execute', stmt: { sql: COUNTED } }] };
  const batch = (sql: string) => ({
    batch: { steps: [{ stmt: { sql, args: sql === LISTED ? [SECRET] : [] } }] },
  });

  it.each([
    ['a pipeline', '/v2/pipeline', execute],
    ['the legacy interface', '/', { statements: [COUNTED] }],
    ['v1/execute', '/v1/execute', { stmt: { sql: COUNTED } }],
    ['a cursor that computes', '/v3/cursor', batch(COUNTED)],
    ['a cursor whose rows were not fetched', '/v3/cursor', batch(LISTED)],
  ])('over HTTP: %s', async (_, path, body) => {
    const socket = await post(path, body);
    await running(({ ageMs }) => ageMs > 20);
    await expectEndAfter(() => socket.destroy());
  });

  it.each([
    ['execute', { type: 'execute', stmt: { sql: COUNTED } }],
    ['a script', { type: 'sequence', sql: COUNTED }],
    ['a cursor that computes', { type: 'open_cursor', cursor_id: 1, ...batch(COUNTED) }],
    ['a cursor whose rows were not fetched', { type: 'open_cursor', cursor_id: 1, ...batch(LISTED) }],
  ])('over WebSocket: %s', async (_, request) => {
    const ws = await RawWs.open(server.wsUrl);
    await ws.ask({ type: 'open_stream', stream_id: 1 });
    ws.post({ ...request, stream_id: 1 });
    await running(({ ageMs }) => ageMs > 20);
    await expectEndAfter(() => ws.webSocket.terminate());
  });

  it('in process, with a signal', async () => {
    const connection = await engine.connect({ readonly: false });
    const stopper = new AbortController();
    const options = { consistency: 'strong', onEvent: () => {}, signal: stopper.signal } as const;
    const outcome = connection.run([stepOf(COUNTED)], options).catch((error: unknown) => error);
    await running(({ ageMs }) => ageMs > 20);
    await expectEndAfter(() => stopper.abort());
    expect(await outcome).toMatchObject({ code: 'INTERRUPTED' });
    await connection.close();
  });
});

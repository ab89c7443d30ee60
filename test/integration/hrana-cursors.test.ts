/** Tests Hrana cursors over HTTP, and large results that the client does not read. */
import { connect } from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DEFAULT_HRANA_LIMITS } from '../../compute-node/server/transport/limits.ts';
import { execute, integer, pipelinesTo } from '../support/clients/hrana-requests.ts';
import {
  NO_IDLE_TIMEOUT,
  settled,
  startTestServer,
  type TestServer,
} from '../support/clients/hrana-server.ts';
import { postJson } from '../support/clients/raw-clients.ts';
import { ManualTimers } from '../support/manual-timers.ts';

let test: TestServer;
let url: string;
const { pipeline } = pipelinesTo(() => url);

beforeAll(async () => {
  test = await startTestServer({
    hranaLimits: { maxRequestBytes: 1 << 20, maxResponseBytes: 1 << 20 },
  });
  url = test.url;
});

afterAll(() => test.close());

describe('cursors', () => {
  const cursor = async (steps: unknown[], baton: string | null = null) => {
    const response = await fetch(`${url}/v3/cursor`, {
      method: 'POST',
      body: JSON.stringify({ baton, batch: { steps } }),
    });
    const lines = (await response.text()).trimEnd().split('\n');
    return { head: JSON.parse(lines[0]!), entries: lines.slice(1).map((line) => JSON.parse(line)) };
  };

  it('stream entries as lines', async () => {
    const { head, entries } = await cursor([
      { stmt: { sql: 'select 1 as a union all select 2' } },
      { stmt: { sql: 'selec' } },
      { stmt: { sql: 'select 3' }, condition: { type: 'ok', step: 1 } },
    ]);
    expect(head).toEqual({ baton: expect.any(String), base_url: null });
    expect(entries).toMatchObject([
      { type: 'step_begin', step: 0, cols: [{ name: 'a', decltype: null }] },
      { type: 'row', row: [integer(1)] },
      { type: 'row', row: [integer(2)] },
      { type: 'step_end', affected_row_count: 0 },
      { type: 'step_error', step: 1, error: { code: 'SQLITE_ERROR' } },
    ]);
    expect(await pipeline([{ type: 'close' }], head.baton)).toMatchObject({ status: 200 });
  });

  it('end with an error entry when the whole batch fails', async () => {
    const other = await startTestServer();
    const open = await postJson(`${other.url}/v3/pipeline`, { requests: [execute('select 1')] });
    other.engines.get('main')!.depose();
    const response = await fetch(`${other.url}/v3/cursor`, {
      method: 'POST',
      body: JSON.stringify({ baton: open.body.baton, batch: { steps: [{ stmt: { sql: 'select 1' } }] } }),
    });
    const lines = (await response.text()).trimEnd().split('\n');
    expect(JSON.parse(lines.at(-1)!)).toMatchObject({ type: 'error', error: { code: 'DEPOSED' } });
    await other.close();
  });

  it('wait for a slow reader without keeping the rows in memory, and stop when it disconnects', async () => {
    const endless =
      'with recursive c(n) as (select 1 union all select n+1 from c) select n, hex(zeroblob(500)) from c';
    const body = JSON.stringify({ batch: { steps: [{ stmt: { sql: endless } }] } });
    const socket = connect(test.server.port, '127.0.0.1');
    socket.write(`POST /v3/cursor HTTP/1.1\r\nhost: x\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
    await new Promise((resolve) => socket.once('readable', resolve));
    socket.pause();
    const engine = test.engines.get('main')!;
    expect(await settled(() => engine.rowsStepped)).toBeLessThan(50_000);
    socket.destroy();
    await expect.poll(() => test.sessions.busyCount).toBe(0);
  });
});

describe('a cursor that is not read', () => {
  it('is cut off soon when it holds the writer lock', async () => {
    const timers = new ManualTimers();
    const own = await startTestServer({ timers });
    await postJson(`${own.url}/v1/execute`, { stmt: { sql: 'create table t (a)' } });
    const endless =
      'with recursive c(n) as (select 1 union all select n+1 from c) select n, hex(zeroblob(500)) from c';
    const body = JSON.stringify({
      batch: { steps: [{ stmt: { sql: 'begin immediate' } }, { stmt: { sql: endless } }] },
    });
    const socket = connect(own.server.port, '127.0.0.1');
    socket.write(`POST /v3/cursor HTTP/1.1\r\nhost: x\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
    await new Promise((resolve) => socket.once('readable', resolve));
    const engine = own.engines.get('main')!;
    await settled(() => engine.rowsStepped);
    const waiting = postJson(`${own.url}/v1/execute`, { stmt: { sql: 'insert into t values (1)' } });
    await expect.poll(() => engine.waitingWriters).toBe(1);
    await timers.pass(5_000);
    await expect.poll(() => own.sessions.busyCount).toBe(1);
    await timers.pass(5_000);
    expect((await waiting).status).toBe(200);
    socket.destroy();
    await own.close();
  });
});

describe('a result that is not read', () => {
  it('is dropped with its connection, which frees its memory for others', async () => {
    const timers = new ManualTimers();
    const own = await startTestServer({ timers, hranaLimits: { maxBufferedResponseBytes: 60 << 20 } });
    const large = { stmt: { sql: 'select hex(zeroblob(20000000))' } };
    const body = JSON.stringify(large);
    const socket = connect(own.server.port, '127.0.0.1');
    socket.write(`POST /v1/execute HTTP/1.1\r\nhost: x\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
    await new Promise((resolve) => socket.once('readable', resolve));
    expect(await postJson(`${own.url}/v1/execute`, large)).toMatchObject({
      body: { code: 'RESPONSE_TOO_LARGE' },
    });
    await timers.pass(DEFAULT_HRANA_LIMITS.takeResponseMs);
    await expect.poll(async () => (await postJson(`${own.url}/v1/execute`, large)).status).toBe(200);
    socket.destroy();
    await own.close();
  });

  it('is dropped at once when its client left while the pipeline ran', async () => {
    const own = await startTestServer({
      sessionLimits: NO_IDLE_TIMEOUT,
      hranaLimits: { maxBufferedResponseBytes: 60 << 20 },
    });
    const engine = own.engines.get('main')!;
    await postJson(`${own.url}/v1/execute`, { stmt: { sql: 'create table t (a)' } });
    const request = (requests: unknown[], baton: string | null = null) =>
      postJson(`${own.url}/v2/pipeline`, { baton, requests });
    const { baton } = (await request([execute('select * from t')])).body;
    const primary = await request([execute('begin immediate')]);
    const large = execute('select hex(zeroblob(20000000))');
    const body = JSON.stringify({ baton, requests: [large, execute('insert into t values (1)')] });
    const socket = connect(own.server.port, '127.0.0.1');
    socket.write(`POST /v2/pipeline HTTP/1.1\r\nhost: x\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
    await expect.poll(() => engine.waitingWriters).toBe(1);
    socket.destroy();
    await expect.poll(() => engine.waitingWriters).toBe(0);
    const response = await request([execute('rollback'), large, { type: 'close' }], primary.body.baton);
    expect(response.body.results[1].type).toBe('ok');
    await own.close();
  });
});

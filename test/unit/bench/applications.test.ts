import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import type { Call, Caller, System } from '../../../bench/applications/application.ts';
import { FORUM } from '../../../bench/applications/forum.ts';
import { lightHttpCaller, lightWsCallers } from '../../../bench/applications/light-client.ts';
import { outcomeOf } from '../../../bench/applications/outcome.ts';
import { realCaller } from '../../../bench/applications/real-client.ts';
import { SITE } from '../../../bench/applications/site.ts';
import { requireEqualRows, type Series, takeTurns, warmUp } from '../../../bench/applications/turns.ts';
import type { WsTarget } from '../../../bench/drivers/ws.ts';
import { startTestServer, type TestServer } from '../../support/clients/hrana-server.ts';

const CASES = [...FORUM.cases, ...SITE.cases].filter(({ volumes }) => volumes === 1);
const POINT = CASES[0]!;
const plain = (sql: string): Call => ({ statements: [{ sql, args: [] }], rows: 0 });
const statementOf = (name: string) => CASES.find((each) => each.name === name)!.next().statements[0]!;

describe('the light client', () => {
  let server: TestServer;
  let target: WsTarget;
  let light: Caller;
  let real: Caller;
  const sent: Buffer[] = [];
  const takeSent = (): string => Buffer.concat(sent.splice(0)).toString();
  const recorder = createServer((client) => {
    const upstream = connect(Number(new URL(server.url).port), '127.0.0.1');
    client.on('data', (chunk: Buffer) => sent.push(chunk));
    client.on('error', () => upstream.destroy());
    upstream.on('error', () => client.destroy());
    client.pipe(upstream).pipe(client);
  });

  beforeAll(async () => {
    server = await startTestServer({ token: 'secret' });
    await once(recorder.listen(0, '127.0.0.1'), 'listening');
    const { port } = recorder.address() as AddressInfo;
    target = { httpOrigin: `http://127.0.0.1:${port}`, volume: 'main', authToken: 'secret' };
    real = await realCaller([target]);
    light = await lightHttpCaller([target]);
    for (const sql of [...FORUM.schema, ...SITE.schema]) await light.run(plain(sql));
  });

  afterAll(async () => {
    light.close();
    real.close();
    recorder.close();
    await server.close();
  });

  it.each(CASES)('sends the bytes of @libsql/client for $name, and reads the same rows', async (what) => {
    const call = what.next();
    takeSent();
    const rows = await real.query(call);
    const bytes = takeSent();
    expect(rows).toHaveLength(call.rows);
    expect(await light.run(call)).toBe(call.rows);
    expect(takeSent()).toBe(bytes);
    if (!what.name.endsWith('insert')) expect(await light.query(call)).toEqual(rows);
  });

  it('sends the messages of @libsql/client over WebSocket, apart from their ids', async () => {
    const emit = vi.spyOn(WebSocket.prototype, 'emit');
    onTestFinished(() => emit.mockRestore());
    const received = (): string[] =>
      emit.mock.calls
        .flatMap(([event, data]) => (event === 'message' ? String(data) : []))
        .filter((text) => /^{"type":"(hello|request)"/.test(text))
        .map((text) => text.replace(/"(request|stream)_id":\d+/g, '$1'));
    const calls = [POINT.next(), POINT.next()];
    const messagesOf = async (caller: Caller): Promise<string[]> => {
      emit.mockClear();
      for (const call of calls) expect(await caller.run(call)).toBe(1);
      await expect.poll(() => received().length).toBe(8);
      caller.close();
      return received();
    };
    const expected = await messagesOf(await realCaller([{ ...target, httpOrigin: server.wsUrl }]));
    expect(await messagesOf((await lightWsCallers(target, 1))[0]!)).toEqual(expected);
  });

  it('throws the error of a statement', async () => {
    await expect(light.run(plain('DELETE FROM missing'))).rejects.toThrow('no such table');
  });

  it("gets an index for the site's LIKE", async () => {
    const { sql, args } = statementOf('site/like');
    const plan = await light.query({ statements: [{ sql: `EXPLAIN QUERY PLAN ${sql}`, args }], rows: 1 });
    expect(plan.join()).toContain('(slug>? AND slug<?)');
  });
});

it("loads the site's document with 6 to 7 KB of SQL", () => {
  expect(statementOf('site/document').sql.length).toBeCloseTo(6_500, -3);
});

describe('the turns', () => {
  function system(name: string, values: readonly string[], calls: string[] = []): System {
    const caller: Caller = {
      run: async () => {
        calls.push(name);
        await new Promise(setImmediate);
        return values.length;
      },
      query: async () => values.map((value) => [value]),
      close: () => {},
    };
    return { name, turnShare: 1, sqlPids: [], storagePids: [], connect: async () => [caller, caller] };
  }

  it('follow a warm-up by a number of calls', async () => {
    const calls: string[] = [];
    await warmUp(system('a', ['1'], calls), POINT, 25);
    expect(calls).toHaveLength(25);
  });

  it('fail if a row is missing or a value differs', async () => {
    const turns = { clients: 2, turns: 1, turnMs: 60_000 };
    await expect(takeTurns([system('a', [])], POINT, turns)).rejects.toThrow('a returned 0 rows, not 1');
    await requireEqualRows([system('a', ['[1,2]']), system('b', ['[1, 2]'])], POINT);
    await expect(requireEqualRows([system('a', ['1']), system('b', ['2'])], POINT)).rejects.toThrow('but b');
  });

  it('are judged by the median of their ratios', () => {
    const parts = { mainThreadMicros: 0, otherThreadsMicros: 0, storageMicros: 0, perSecond: 1 };
    const seriesOf = (name: string, micros: number[]): Series => {
      const turns = micros.map((cpuMicros) => ({ ...parts, cpuMicros }));
      return { system: name, turns, calls: 1, p50Ms: 1, p99Ms: 1 };
    };
    const series = [seriesOf('this release', [50, 90, 80]), seriesOf('PostgreSQL', [100, 100, 200])];
    const { tables, targets } = outcomeOf('', [
      { what: { ...POINT, mostOfPostgres: 0.65 }, clients: 16, series },
    ]);
    expect(tables[0]!.rows[1]).toContain('0.50 (0.40–0.90)');
    expect(targets).toMatchObject([{ wanted: 0.65, found: 0.5 }]);
  });
});

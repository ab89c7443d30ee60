import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Call, Caller, System } from '../../../bench/applications/application.ts';
import { outcomeOf } from '../../../bench/applications/outcome.ts';
import { realCaller } from '../../../bench/applications/real-client.ts';
import { SITE } from '../../../bench/applications/site.ts';
import { requireEqualRows, type Series, takeTurns, warmUp } from '../../../bench/applications/turns.ts';
import { startTestServer, type TestServer } from '../../support/clients/hrana-server.ts';

const CASES = SITE.cases.filter(({ volumes }) => volumes === 1);
const POINT = CASES[0]!;
const plain = (sql: string): Call => ({ sql, args: [], rows: 0 });
const statementOf = (name: string) => CASES.find((each) => each.name === name)!.next();

describe('the site', () => {
  let server: TestServer;
  let caller: Caller;

  beforeAll(async () => {
    server = await startTestServer({ token: 'secret' });
    caller = await realCaller([{ httpOrigin: server.url, volume: 'main', authToken: 'secret' }]);
    for (const sql of SITE.schema) await caller.run(plain(sql));
  });

  afterAll(async () => {
    caller.close();
    await server.close();
  });

  it.each(CASES)('gets the expected number of rows for $name', async (what) => {
    const call = what.next();
    expect(await caller.query(call)).toHaveLength(call.rows);
    expect(await caller.run(call)).toBe(call.rows);
  });

  it('gets an index for its LIKE', async () => {
    const { sql, args } = statementOf('site/like');
    const plan = await caller.query({ sql: `EXPLAIN QUERY PLAN ${sql}`, args, rows: 1 });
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
    const { tables, targets } = outcomeOf('', [{ what: POINT, clients: 16, series }]);
    expect(tables[0]!.rows[1]).toContain('0.50 (0.40–0.90)');
    expect(targets).toMatchObject([{ wanted: 1, found: 0.5 }]);
  });
});

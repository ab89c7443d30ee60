/** Tests the benchmarks' own clients, and the benchmarks that use them, against an in-memory engine. */
import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { contest } from '../../bench/contest.ts';
import { WsConnection, type WsTarget } from '../../bench/drivers/ws.ts';
import { BENCH_FEATURES } from '../../bench/features/list.ts';
import { suitesWith } from '../../bench/registry.ts';
import { hasShortfall, outcomeText, summaryLine } from '../../bench/report.ts';
import { type RunOptions, runSuites } from '../../bench/runner.ts';
import type { Suite } from '../../bench/suite.ts';
import { quorum } from '../../bench/suites/quorum.ts';
import { httpWay } from '../../bench/ways/http.ts';
import { libsqlWay } from '../../bench/ways/libsql.ts';
import { wsWay } from '../../bench/ways/ws.ts';
import { startTestServer, type TestServer } from '../support/clients/hrana-server.ts';

let server: TestServer;
let target: WsTarget;
beforeAll(async () => {
  server = await startTestServer({ volumes: ['main', 'dev'], token: 'secret' });
  target = { httpOrigin: server.url, volume: 'dev', authToken: 'secret' };
});
afterAll(() => server.close());

describe('the driver', () => {
  it('carries responses of every frame size', async () => {
    const connection = await WsConnection.open(target);
    for (const length of [1, 60, 126, 70_000, 300_000]) {
      const rows = await connection.execute(`select '${'é'.repeat(length)}'`);
      expect(rows[0]?.[0]?.value).toBe('é'.repeat(length));
    }
    connection.close();
  });

  it('gives the server’s errors as errors', async () => {
    const connection = await WsConnection.open(target);
    await expect(connection.execute('selekt')).rejects.toThrow(/syntax error/);
    expect(await connection.execute('select 1')).toEqual([[{ type: 'integer', value: '1' }]]);
    connection.close();
    await expect(connection.execute('select 1')).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    await expect(WsConnection.open({ ...target, authToken: 'wrong' })).rejects.toThrow();
    await expect(WsConnection.open({ ...target, httpOrigin: 'http://127.0.0.1:1' })).rejects.toMatchObject({
      code: 'UNAVAILABLE',
    });
  });
});

describe.each(['ws', 'http', 'libsql'] as const)('access by %s', (name) => {
  it('runs statements, batches and transactions, and fails when they fail', async () => {
    const way = { ws: wsWay, http: httpWay, libsql: libsqlWay }[name](target);
    const { connect, close } = await way;
    const client = await connect();
    const table = `way_${name}`;
    await client.run(`create table ${table} (id integer primary key, v text)`, []);
    const insert = `insert into ${table} values (?, ?)`;
    await client.run(insert, [1, 'one']);
    await client.batch(
      [
        { sql: insert, args: [2, 'two'] },
        { sql: insert, args: [3, 'three'] },
      ],
      'write',
    );
    await client.transaction(async (inside) => {
      expect(await inside.run(`select * from ${table} where id > ?`, [1])).toBe(2);
      expect(await inside.query(`select id from ${table} where id > ? order by id`, [1])).toEqual([
        ['2'],
        ['3'],
      ]);
      await inside.run(insert, [4, 'four']);
    }, 'write');
    await client.transaction(async (inside) => void (await inside.run(`select * from ${table}`, [])), 'read');
    expect(await client.run(`select * from ${table}`, [])).toBe(4);
    expect(await client.run(`select * from ${table} where id = ?`, [9])).toBe(0);
    await expect(client.run(insert, [1, 'again'])).rejects.toThrow(/UNIQUE/);
    const again = [
      { sql: insert, args: [5, 'five'] },
      { sql: insert, args: [1, 'again'] },
    ];
    await expect(client.batch(again, 'write')).rejects.toThrow(/UNIQUE/);
    const gaveUp = client.transaction(async (inside) => {
      await inside.run(insert, [6, 'six']);
      throw new Error('thought better of it');
    }, 'write');
    await expect(gaveUp).rejects.toThrow('thought better of it');
    expect(await client.run(`select typeof(id) from ${table} where typeof(id) = 'integer'`, [])).toBe(4);
    expect(await client.query('select ?, ?, 2.5, null', [7, null])).toEqual([['7', null, '2.5', null]]);
    await client.close();
    await close();
  });
});

const WAYS = ['WebSocket', 'HTTP', '@libsql/client'].map((way) => `Tidemark, ${way}`);
const rowsOf = (contenders: readonly string[]): string[] =>
  ['1', '3'].flatMap((clients) => contenders.map((name) => `${name} ${clients}`));

describe('the harness', () => {
  const load = { clients: [1, 3], durationMs: 100, warmUpMs: 30, rounds: 2 };
  /** The limit of the warm-up of `quorum` grows with `warmUpMs`. */
  const barelyWarm = { ...load, warmUpMs: 2 };
  let written = '';
  let stopped = 0;
  const run = (suites: readonly Suite[], more: Partial<RunOptions> = {}) => {
    written = '';
    stopped = 0;
    return runSuites({
      suites,
      isQuick: true,
      load,
      peers: 'none',
      command: 'tidemark bench',
      write: (text) => {
        written += text;
      },
      say: () => {},
      host: {
        cluster: async () => ({
          target,
          own: null,
          stop: async () => {
            stopped += 1;
          },
        }),
      },
      reportDirectory: null,
      ...more,
    });
  };

  it('measures updates through every interface', async () => {
    const { tables, charts, failure } = (await run([quorum], { isQuick: false, load: barelyWarm }))
      .suites[0]!;
    expect(failure).toBeNull();
    expect(stopped).toBe(1);
    expect(tables[0]!.rows.map(([contender, clients]) => `${contender} ${clients}`)).toEqual(
      rowsOf([...WAYS, 'Baseline, TCP', 'Baseline, gRPC']),
    );
    expect(charts![0]!.series[0]!.points.map(([clients]) => clients)).toEqual([1, 3]);
  });

  it('prints one table and a summary for the default quorum run, and keeps the details in the report', async () => {
    const shortLoad = { ...barelyWarm, clients: null, rounds: 1, isTimeLimited: false };
    const report = await run([quorum], { isQuick: false, shortLoad });
    const { tables, results, summary = [], failure } = report.suites[0]!;
    expect(failure).toBeNull();
    expect(tables[0]!.head.slice(1, 5)).toEqual(['clients', 'p50 ms', 'p99 ms', 'p99.9 ms']);
    expect(results).toMatchObject({
      standings: [1, 64].flatMap((clients) => [
        { contender: 'WebSocket', clients },
        { contender: 'floor over gRPC', clients },
      ]),
    });
    expect(tables.map(({ title }) => [title, written.includes(title)])).toEqual([
      ['Write-quorum latency', true],
      ['At the start of the warm-up', false],
    ]);
    expect(written).toContain('Baseline: six bare processes');
    expect(summary).toHaveLength(3);
    expect(written.trimEnd().split('\n').slice(-3)).toEqual(summary);
    expect(written.match(/not steady/gi)).toHaveLength(1);
    expect(written).not.toMatch(/Met:|Missed:|Not measured:/);
  });

  it('judges the default quorum run only with --check', async () => {
    const shortLoad = { ...barelyWarm, clients: [1], rounds: 1, isTimeLimited: false };
    await run([quorum], { isQuick: false, shortLoad, isChecked: true });
    expect(written).toContain('Not measured: the throughput of 64 clients, relative to PostgreSQL');
  });

  it('reports what fell short, what could not be measured and what failed, and continues', async () => {
    const closed: string[] = [];
    const target = { name: 'speed', wanted: 10, is: 'at-least', unit: '/s' } as const;
    const suite = (name: string, work: Suite['run']) => ({ name, about: 'a test', run: work });
    const outcome = { tables: [], results: 1 };
    const report = await run([
      suite('failing', async (context) => {
        await context.cluster();
        context.closeLater(() => void closed.push('first'));
        context.closeLater(() => void closed.push('second'));
        context.found({
          tables: [{ title: 'so far', head: [''], rows: [] }],
          targets: [],
          results: { a: 1 },
        });
        throw new Error('went wrong');
      }),
      suite('measuring', async () => ({
        ...outcome,
        targets: [
          { ...target, found: 12 },
          { ...target, found: 9 },
          { ...target, found: null },
          { ...target, is: 'at-most', found: 10 },
        ],
      })),
    ]);
    expect(closed).toEqual(['second', 'first']);
    expect(stopped).toBe(1);
    expect(report.suites[0]!.failure).toContain('went wrong');
    expect(report.suites[0]!.tables.map(({ title }) => title)).toEqual(['so far']);
    expect(report.suites[0]!.results).toEqual({ a: 1 });
    expect(report.suites[1]!.targets.map(({ isMet }) => isMet)).toEqual([true, false, null, true]);
    expect(outcomeText(report.suites[1]!)).toContain(
      'Missed: the result for "speed" is 9 /s; the target is at least 10 /s.',
    );
    expect(summaryLine(report)).toBe('bench failing, measuring: 2 of 3 targets met; failed: failing\n');
    expect(written).toContain('FAILED: went wrong\n');
    expect(hasShortfall(report)).toBe(true);
    expect(hasShortfall({ ...report, suites: [report.suites[0]!] })).toBe(true);
    const met = {
      ...report.suites[1]!,
      targets: report.suites[1]!.targets.filter(({ isMet }) => isMet !== false),
    };
    expect(hasShortfall({ ...report, suites: [met] })).toBe(false);
  });

  it('gives each suite its own cluster and resources, and ends them in reverse order', async () => {
    const events: string[] = [];
    const suite = (name: string): Suite => ({
      name,
      about: 'a test',
      run: async (context) => {
        const peer = () =>
          context.keep('a peer', async () => {
            events.push(`started for ${name}`);
            context.closeLater(() => void events.push(`ended, ${stopped} clusters stopped`));
          });
        for (const start of [context.cluster, context.cluster, peer, peer]) await start();
        return { tables: [], targets: [], results: null };
      },
    });
    await run([suite('first'), suite('second')]);
    expect(events).toEqual([
      'started for first',
      'ended, 0 clusters stopped',
      'started for second',
      'ended, 1 clusters stopped',
    ]);
    expect(stopped).toBe(2);
  });

  it('does not run the suites that need their own cluster on the one at --url', async () => {
    const others = ['quorum', 'overload', 'select', 'vectors', 'start', 'micro'];
    const report = await run(
      suitesWith(BENCH_FEATURES).filter(({ name }) => !others.includes(name)),
      { choices: { megabytes: 1 } },
    );
    expect(report.suites.filter(({ failure }) => !failure?.includes('Omit --url'))).toEqual([]);
  });

  it('writes a self-contained page', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
    const named = '<b>&"name"';
    const suite: Suite = {
      name: 'drawn',
      about: 'a test',
      run: async () => ({
        tables: [{ title: 'a table', head: ['', 'n'], rows: [[named, '1']] }],
        charts: [
          {
            title: 'a chart',
            xLabel: 'clients',
            yLabel: 'ms',
            xLog: true,
            yLog: true,
            // A logarithmic scale cannot show 0.
            series: [
              {
                name: named,
                points: [
                  [1, 0],
                  [1, 2],
                  [10, 20],
                ],
              },
            ],
          },
        ],
        targets: [],
        results: null,
      }),
    };
    await run([suite], { reportDirectory: join(directory, 'page') });
    const page = readFileSync(join(directory, 'page', 'index.html'), 'utf8');
    expect(page).not.toContain('<b>');
    expect(page).not.toMatch(/NaN|Infinity|undefined|(src|href)="http|<script/);
    expect(page.match(/<circle/g)).toHaveLength(2);
    expect(existsSync(join(directory, 'page', 'report.json'))).toBe(true);
    rmSync(directory, { recursive: true });
  });
});

/** Runs a script of this checkout against the test server. */
function command(script: string, ...args: string[]): Promise<{ code: unknown; output: string }> {
  const words = [join(import.meta.dirname, '../..', script), ...args, '--url', `${server.url}/dev`];
  return new Promise((resolve) => {
    execFile(process.execPath, [...words, '--auth-token', 'secret'], (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, output: stdout + stderr }),
    );
  });
}

const TINY = ['--seconds', '0.1', '--warm-up', '0', '--rounds', '1', '--peers', 'none'];

describe('tidemark bench', () => {
  const bench = (...args: string[]) => command('dist/cli/main.js', 'bench', ...args);

  it.each([[[]], [['quorum']]])('measures the write quorum with the arguments %j', async (names) => {
    const { code, output } = await bench(...names, ...TINY, '--clients', '1');
    expect(output).toContain('Write-quorum latency');
    expect(output).toContain('Baseline, gRPC');
    expect(code).toBe(0);
  });

  it.each([
    [['select'], 'run `npm run bench` in a checkout'],
    [['--only', 'quorum,select'], "no benchmark 'select'"],
    [['storage', '--cases', 'rows'], 'run `npm run bench` in a checkout'],
    [['--zone-delay', '1ms'], '"1ms" is not a number of milliseconds from 0 to 50'],
    [['quorum', '--zone-delay', '1'], '--zone-delay works only with local storage nodes'],
  ])('refuses %j', async (args, message) => {
    const { code, output } = await bench(...args);
    expect(code).toBeGreaterThan(0);
    expect(output).toContain(message);
  });
});

describe('npm run bench', () => {
  const bench = (...args: string[]) => command('scripts/bench.mjs', ...args);

  it('lists every suite if none is named', async () => {
    const { code, output } = await bench();
    const ofFeatures = BENCH_FEATURES.flatMap(({ suites }) => suites.map(({ name }) => `${name}.ts`));
    const files = [...readdirSync(join(import.meta.dirname, '../../bench/suites')), ...ofFeatures];
    const listed = output.split('Suites:')[1]?.match(/(?<=^ {2})[\w-]+/gm) ?? [];
    expect(listed.map((name) => `${name}.ts`).sort()).toEqual(files.sort());
    expect(code).toBe(0);
  });

  it('measures selects through every interface', async () => {
    const { code, output } = await bench('select', ...TINY, '--clients', '1,3');
    const rows = [...output.matchAll(/^ {2}(\S.*?) {2,}([13]) /gm)].map(
      ([, name, clients]) => `${name} ${clients}`,
    );
    expect(rows).toEqual(rowsOf([...WAYS, '@libsql/client, empty server']));
    expect(code).toBe(0);
  });

  it.each([
    [['qorum'], "there is no benchmark 'qorum'"],
    [['select', '--zone-delay', '1'], '--zone-delay applies only to the suite quorum'],
    [['scan', 'select', '--cases', 'point'], '--cases does not apply to the suite select'],
    [['scan', '--cases', 'report'], "there is no case 'report'"],
    [['bulk', '--megabytes', '0'], '--megabytes: '],
    [['bulk', '--megabytes', '10000000'], 'free, but needs'],
  ])('refuses %j', async (args, message) => {
    const { code, output } = await bench(...args);
    expect(code).toBeGreaterThan(0);
    expect(output).toContain(message);
  });

  it('exits with code 1 and a message, without a stack trace, when a suite fails', async () => {
    const { code, output } = await bench('scan');
    expect(code).toBe(1);
    expect(output).toMatch(/FAILED: this suite cannot restart .*\. Omit --url/);
    expect(output).not.toMatch(/^\s+at /m);
  });
});

describe('a contest', () => {
  it('alternates between contenders, and between numbers of clients', async () => {
    const turns: string[] = [];
    const contender = (name: string, pauseMs: number) => ({
      name,
      crew: async (clients: number) => {
        turns.push(`${name}${clients}`);
        const pause = () => new Promise<void>((resolve) => setTimeout(resolve, pauseMs));
        return { operations: Array.from({ length: clients }, () => pause), close: () => {} };
      },
    });
    const standings = await contest({
      contenders: [contender('a', 1), contender('b', 20)],
      clients: [1, 2],
      load: { clients: null, durationMs: 60, warmUpMs: 0, rounds: 3 },
      say: () => {},
    });
    expect(turns.join(' ')).toBe('a1 b1 a2 b2 a1 b1 a2 b2 a1 b1 a2 b2');
    expect(standings.map(({ contender: name, clients }) => `${name}${clients}`)).toEqual([
      'a1',
      'b1',
      'a2',
      'b2',
    ]);
    for (const { rounds, median } of standings) {
      const sorted = rounds.map(({ perSecond }) => perSecond).sort((x, y) => x - y);
      expect(median.perSecond).toBe(sorted[1]);
      // On a busy machine, a round may end before any operation does.
      const latencies = rounds.filter(({ operations }) => operations > 0).map(({ p50Ms }) => p50Ms);
      expect(median.p50Ms).toBe(latencies.sort((x, y) => x - y)[latencies.length === 3 ? 1 : 0] ?? 0);
    }
  });
});

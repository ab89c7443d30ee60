import { describe, expect, it } from 'vitest';
import type { StatementUse } from '../../../../../compute-node/engine/statement-use.ts';
import { Insights, NOT_UNDERSTOOD, OTHERS } from '../../../../../compute-node/features/insights/insights.ts';
import { reportOf, insightsToJson } from '../../../../../compute-node/features/insights/report.ts';
import { cpuMsOf } from '../../../../../compute-node/features/insights/totals.ts';
import { markInternal } from '../../../../../src/base/internal-sql.ts';

const MINUTE_MS = 60_000;
const START_MS = 1_000 * MINUTE_MS;

function use(sql: string, changed: Partial<StatementUse> = {}): StatementUse {
  return {
    ...{
      sql,
      columns: [],
      outcome: 'ok' as const,
      elapsedMs: 1,
      storageMs: 0,
      lockMs: 0,
      quorumMs: 0,
      clientMs: 0,
      modelMs: 0,
    },
    ...{
      rowsRead: 1,
      rowsReturned: 1,
      rowsWritten: 0,
      pagesRead: 2,
      pagesFromFile: 1,
      pagesFetched: 1,
      redoBytes: 0,
    },
    ...changed,
  };
}

function setUp() {
  let nowMs = START_MS;
  const slow: string[] = [];
  const insights = new Insights({
    nowMs: () => nowMs,
    slow: { slowMs: 500, onSlow: (volume, sql) => slow.push(`${volume}: ${sql}`) },
  });
  const report = (volume: string | null = null, lastMinutes = 60) => {
    const stretch = { volume, fromMs: nowMs - lastMinutes * MINUTE_MS, toMs: nowMs + 1 };
    return reportOf([insightsToJson(insights, stretch)], stretch, nowMs + 1);
  };
  const pass = (ms: number): void => {
    nowMs += ms;
  };
  return { insights, slow, report, pass };
}

describe('insights', () => {
  it('go on counting for a volume that was idle at the last report', () => {
    const { insights, report } = setUp();
    const meter = insights.meterOf('main');
    report();
    meter.took(use('SELECT 1'));
    expect(report().statements).toHaveLength(1);
  });

  it('sum up calls that differ in values alone', () => {
    const { insights, report, slow } = setUp();
    const meter = insights.meterOf('main');
    for (let i = 1; i <= 100; i += 1) meter.took(use(`SELECT ${i}`, { elapsedMs: i }));
    insights.meterOf('main@-5m').took(use('SELECT 7', { elapsedMs: 1_000, lockMs: 600, storageMs: 100 }));
    const [statement, ...others] = report('main').statements;
    expect(others).toEqual([]);
    expect(statement).toMatchObject({ sql: 'SELECT ?', volume: 'main', calls: 101, totalMs: 6_050 });
    expect(statement).toMatchObject({ lockMs: 600, storageMs: 100, cpuMs: 5_350, pagesRead: 202 });
    expect(statement!.p50Ms).toBeGreaterThan(42);
    expect(statement!.p50Ms).toBeLessThan(61);
    expect(statement!.p99Ms).toBeGreaterThan(83);
    expect(statement!.p99Ms).toBeLessThan(120);
    expect(slow).toEqual(['main: SELECT ?']);
    expect(report('other').statements).toEqual([]);
  });

  it('report no percentile above the total', () => {
    const { insights, report } = setUp();
    insights.meterOf('main').took(use('SELECT 1', { elapsedMs: 8.2 }));
    expect(report('main').statements).toMatchObject([{ totalMs: 8.2, p50Ms: 8.2, p95Ms: 8.2 }]);
  });

  it('keep a limited number of patterns per minute, for an hour', () => {
    const { insights, report, pass } = setUp();
    const meter = insights.meterOf('main');
    for (let i = 0; i < 1_000; i += 1) meter.took(use(`SELECT c${'x'.repeat(i)}`));
    const { statements } = report();
    const others = statements.find(({ sql }) => sql === OTHERS);
    expect(others?.calls).toBe(700);
    pass(59 * MINUTE_MS);
    meter.took(use('SELECT 1'));
    expect(report(null, 1).statements).toMatchObject([{ sql: 'SELECT ?' }]);
    expect(report().statements.length).toBeGreaterThan(100);
    pass(2 * MINUTE_MS);
    meter.took(use('SELECT 1'));
    expect(report().statements).toMatchObject([{ sql: 'SELECT ?', calls: 2 }]);
    pass(61 * MINUTE_MS);
    expect(insights.volumes()).toEqual([]);
  });

  it('keep details for a limited number of volumes per minute, among them a heavy one that comes late', () => {
    const { insights, report, slow } = setUp();
    const runAll = (): void => {
      for (let i = 0; i < 1_000; i += 1) insights.meterOf(`v${i}`).took(use('SELECT 1'));
    };
    runAll();
    for (let i = 0; i < 2; i += 1) insights.meterOf('heavy').took(use('SELECT 1', { elapsedMs: 600 }));
    const { statements } = report();
    expect(statements).toHaveLength(102);
    expect(statements.slice(0, 2)).toMatchObject([
      { volume: '(others)', calls: 901 },
      { volume: 'heavy', calls: 1 },
    ]);
    expect(report('(others)').statements).toEqual([]);
    expect(slow).toEqual(['heavy: SELECT ?', 'heavy: SELECT ?']);
    const calls = () =>
      insights.cumulative(new Set(['v500']), 64).map(({ name, ever }) => [name, ever.calls]);
    calls();
    runAll();
    expect(calls()).toEqual([
      ['v500', 2],
      ['(others)', 999],
    ]);
  });

  it('keep nothing of what SQLite did not understand', () => {
    const { insights, report } = setUp();
    insights.meterOf('main').took(use('SELECT secret', { outcome: 'not-understood' }));
    expect(report().statements).toMatchObject([{ sql: NOT_UNDERSTOOD, failures: 1 }]);
  });

  it('do not count the wait for a model as CPU time', () => {
    expect(cpuMsOf(use('SELECT 1', { elapsedMs: 6_010, modelMs: 6_000 }))).toBe(10);
  });

  it('report the load by wait type, without gaps', () => {
    const { insights, report, pass } = setUp();
    const meter = insights.meterOf('main');
    meter.took(use('COMMIT', { elapsedMs: 5_000, quorumMs: 4_000, redoBytes: 10 }));
    pass(25_000);
    const { load, metrics } = report(null, 1);
    const at = load.findIndex((point) => point.at === START_MS);
    expect(load[at]).toEqual({
      at: START_MS,
      cpu: 0.1,
      storage: 0,
      lock: 0,
      quorum: 0.4,
      client: 0,
      model: 0,
    });
    expect(load.slice(at).map(({ quorum }) => quorum)).toEqual([0.4, 0, 0]);
    expect(metrics[at]).toEqual({ at: START_MS, commits: 0.1, ackMs: 4_000, cacheHits: 0.5, fileHits: 0.5 });
    expect(metrics.at(-1)).toMatchObject({ commits: 0, ackMs: null, cacheHits: null });
  });
});

describe("Tidemark's own statements", () => {
  it('are not listed, but count in the metrics and the slow log', () => {
    const { insights, slow, report } = setUp();
    const meter = insights.meterOf('main');
    meter.took(use(markInternal('SELECT a FROM t'), { elapsedMs: 600 }));
    meter.took(use('SELECT b FROM t', { isInternal: true }));
    expect(report().statements).toEqual([]);
    meter.took(use('SELECT c FROM t'));
    expect(report().statements.map(({ sql }) => sql)).toEqual(['SELECT c FROM t']);
    expect(insights.volumes()[0]!.ever.calls).toBe(3);
    expect(slow).toEqual(['main: SELECT a FROM t']);
  });
});

it('shows a quoted name in a cached pattern once it is known', () => {
  const { insights, slow } = setUp();
  const took = (sql: string, changed = {}) =>
    insights.meterOf('v').took(use(sql, { elapsedMs: 500, ...changed }));
  const sql = 'select "a" from t where "b"';
  took(sql, { outcome: 'failed' });
  took(sql, { columns: [{ name: 'a', declaredType: 'TEXT' }] });
  took('update t set "b" = 1');
  took(sql);
  expect(slow).toEqual([
    'v: select ? from t where ?',
    'v: select "a" from t where ?',
    'v: update t set "b" = ?',
    `v: ${sql}`,
  ]);
});

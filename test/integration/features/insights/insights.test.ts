/** Tests statement metrics and the slow log with two compute nodes as processes, queried at either node. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { RunningStatement } from '../../../../compute-node/engine/running-batches.ts';
import type { InsightsReport } from '../../../../compute-node/features/insights/report.ts';
import { MAX_DEADLINE_FACTOR } from '../../../../src/base/deadlines.ts';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';

const NODES = ['compute-1', 'compute-2'];
const SECRET = 'secret-4711';

let cluster: RealCluster;

beforeAll(async () => {
  cluster = await RealCluster.start({
    separate: [],
    deadlineFactor: MAX_DEADLINE_FACTOR,
    environment: { TIDEMARK_SLOW_STATEMENT_MS: '300', TIDEMARK_BUSY_TIMEOUT_MS: '60000' },
  });
  await cluster.startCompute('compute-2');
});

afterAll(() => cluster?.destroy());

async function insights(node: string): Promise<InsightsReport> {
  const { stdout } = await promisify(execFile)(process.execPath, [
    ...[MAIN, 'insights', 'main', '--json', '--last=1h', '--url', cluster.url(node)],
  ]);
  return JSON.parse(stdout) as InsightsReport;
}

async function running(text: string): Promise<RunningStatement | undefined> {
  const response = await fetch(`${cluster.url()}/-/statements`);
  const { statements } = (await response.json()) as { statements: RunningStatement[] };
  return statements.find(({ sql }) => sql === text);
}

it('are summed by pattern, with what was waited for', async () => {
  const [primary, other] = NODES.map((node) => createClient({ url: cluster.url(node) })) as [
    ReturnType<typeof createClient>,
    ReturnType<typeof createClient>,
  ];
  await primary.execute('CREATE TABLE note (id INTEGER PRIMARY KEY, text TEXT)');
  for (const client of [primary, other]) {
    await client.execute({ sql: 'INSERT INTO note(text) VALUES (?)', args: [SECRET] });
    await client.execute(`INSERT INTO note(text) VALUES ('${SECRET}')`);
  }
  await primary.execute(`SELECT * FROM note WHERE text = '${SECRET}'`);
  await expect(primary.execute(`DELETE FROM note WHERE text = "${SECRET}"`)).rejects.toThrow();
  await expect(primary.execute(`SELECT "${SECRET}`)).rejects.toThrow();
  // This writer makes another one wait.
  const transaction = await primary.transaction('write');
  await transaction.execute("INSERT INTO note(text) VALUES ('x')");
  const update = "UPDATE note SET text = 'waited' WHERE id = 1";
  const waiting = other.execute(update);
  await expect.poll(() => running(update)).toBeDefined();
  // The SQL thread gets this statement after the update, whose wait has therefore begun.
  await transaction.execute('SELECT 1');
  await new Promise((resolve) => setTimeout(resolve, 600));
  await transaction.commit();
  await waiting;
  await primary.executeMultiple(
    `INSERT INTO note(text) VALUES ('${SECRET}'); DELETE FROM note WHERE id = 99`,
  );

  for (const node of NODES) {
    const report = await insights(node);
    const of = (sql: string) => report.statements.find((statement) => statement.sql === sql);
    const insert = of('INSERT INTO note(text) VALUES (?)')!;
    expect(insert).toMatchObject({ volume: 'main', failures: 0 });
    expect(insert.calls).toBeGreaterThanOrEqual(4);
    expect(insert.redoBytes).toBeGreaterThan(100);
    expect(insert.quorumMs).toBeGreaterThan(0);
    expect(insert.p99Ms).toBeGreaterThanOrEqual(insert.p50Ms);
    expect(of('SELECT * FROM note WHERE text = ?')).toMatchObject({ calls: 1, rowsReturned: 4, rowsRead: 4 });
    const waited = of('UPDATE note SET text = ? WHERE id = ?')!;
    expect(waited.lockMs).toBeGreaterThan(300);
    // A slow disk can make the commit take longer than the lock, but no time may count as both.
    const beforeCommitMs = waited.totalMs - waited.quorumMs;
    expect(waited.lockMs).toBeGreaterThan(beforeCommitMs / 2);
    expect(waited.lockMs).toBeLessThan(beforeCommitMs + 1);
    expect(of('INSERT INTO note(text) VALUES (?); DELETE FROM note WHERE id = ?')).toMatchObject({
      calls: 1,
    });
    expect(JSON.stringify(report)).not.toContain(SECRET);
    expect(report.metrics.some(({ commits }) => commits > 0)).toBe(true);
    expect(report.load.some(({ lock }) => lock > 0)).toBe(true);
  }
  const log = await cluster.log('compute-1');
  const line = log.split('\n').find((text) => text.includes('UPDATE note SET text = ? WHERE id = ?')) ?? '{}';
  expect(JSON.parse(line)).toMatchObject({
    volume: 'main',
    lockMs: expect.any(Number),
    tookMs: expect.any(Number),
  });
  expect(log).not.toContain(SECRET);
  for (const client of [primary, other]) client.close();
});

it('include a statement that was killed', async () => {
  const endless = 'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n';
  const client = createClient({ url: cluster.url('compute-1') });
  const outcome = client.execute(endless).catch((error) => error.code);
  await expect.poll(async () => (await running(endless))?.ageMs ?? 0).toBeGreaterThan(500);
  await fetch(`${cluster.url()}/-/statements/${(await running(endless))?.id}/kill`, { method: 'POST' });
  expect(await outcome).toBe('KILLED');
  client.close();
  const killed = (await insights('compute-1')).statements.find(({ sql }) => sql.startsWith('WITH RECURSIVE'));
  expect(killed).toMatchObject({ calls: 1, failures: 1, rowsReturned: 0 });
  expect(killed?.totalMs).toBeGreaterThan(400);
});

it('report a page that came from storage', async () => {
  await cluster.signal('compute-1', 'SIGKILL');
  const client = createClient({ url: cluster.url('compute-2') });
  await client.execute('SELECT max(id) FROM note');
  client.close();
  const { statements, isPartial } = await insights('compute-2');
  expect(isPartial).toBe(true);
  const cold = statements.find(({ sql }) => sql === 'SELECT max(id) FROM note')!;
  expect(cold.pagesFetched).toBeGreaterThan(0);
  expect(cold.storageMs).toBeGreaterThan(0);
});

/** Concurrent transactions in the built SQL thread, as Kysely and the audit log see them. */
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LibsqlDialect } from '@libsql/kysely-libsql';
import { type Generated, Kysely, SqliteAdapter, sql } from 'kysely';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { isConflict, retryOnConflict } from '../../../../client/retry.ts';
import { openEngine } from '../../../support/engine/open-engine.ts';
import { AuditLog } from '../../../../compute-node/features/audit/audit-log.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { testLimits } from '../../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../../support/engine/engine-worker.ts';
import { startTestServer } from '../../../support/clients/hrana-server.ts';
import { RawWs } from '../../../support/clients/raw-clients.ts';
import { MemoryVolume } from '../../../support/engine/memory-volume.ts';

interface Database {
  guest: { id: Generated<number>; name: string; assignment: number };
}

/** As in docs/guides/clients.md. */
class ParallelAdapter extends SqliteAdapter {
  override get supportsMultipleConnections() {
    return true;
  }
}

const engine = await openEngine({
  volume: new MemoryVolume(),
  workerUrl: engineWorkerUrl,
  limits: testLimits,
});
engine.applySettings({ foreignKeys: true, concurrentTransactions: true, maxBytes: null });

afterAll(() => engine.close());

it.each(['url', 'wsUrl'] as const)(
  "overlaps Kysely's transactions at the server's %s, and retries conflicts",
  async (url) => {
    const server = await startTestServer({ engine });
    const dialect = new LibsqlDialect({ url: server[url] });
    dialect.createAdapter = () => new ParallelAdapter();
    const db = new Kysely<Database>({ dialect });
    onTestFinished(async () => {
      await db.destroy();
      await server.close();
    });
    await sql`DROP TABLE IF EXISTS guest`.execute(db);
    await sql`CREATE TABLE guest (id INTEGER PRIMARY KEY, name, assignment)`.execute(db);
    const takeNextAssignment = (name: string, beforeCommit?: () => Promise<void>): Promise<void> =>
      db.transaction().execute(async (trx) => {
        const guests = await trx.selectFrom('guest').select('id').execute();
        await trx.insertInto('guest').values({ name, assignment: guests.length }).returning('id').execute();
        await beforeCommit?.();
      });
    // With the writer lock, the inner transaction could never begin.
    expect(await takeNextAssignment('outer', () => takeNextAssignment('inner')).catch(isConflict)).toBe(true);
    await Promise.all(['a', 'b', 'c', 'd'].map((name) => retryOnConflict(() => takeNextAssignment(name))));
    const guests = await db.selectFrom('guest').selectAll().execute();
    expect(guests.map(({ name }) => name).sort()).toEqual(['a', 'b', 'c', 'd', 'inner']);
    expect(guests.map(({ assignment }) => assignment).sort()).toEqual([0, 1, 2, 3, 4]);
  },
);

it('audits each statement of a replayed transaction once, and a conflict as the outcome of COMMIT', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'tidemark-audit-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const path = join(folder, 'audit.log');
  const audit = await AuditLog.open({ path, maxFileBytes: 1e6, hasTexts: true, logger: silentLogger });
  const server = await startTestServer({ engine, audit });
  const socket = await RawWs.open(server.wsUrl, ['hrana3'], { jwt: null });
  for (const id of [1, 2, 3]) await socket.ask({ type: 'open_stream', stream_id: id });
  const increment = 'UPDATE t SET n = n + 1';
  const schedule = [
    [1, 'CREATE TABLE t AS SELECT 0 AS n', 'ok'],
    [2, 'BEGIN CONCURRENT', 'ok'],
    [2, increment, 'ok'],
    [3, 'BEGIN CONCURRENT', 'ok'],
    [3, `${increment} RETURNING n`, 'ok'],
    // After this commit, both transactions need a replay.
    [1, increment, 'ok'],
    [2, 'COMMIT', 'ok'],
    [3, 'COMMIT', 'SQLITE_BUSY'],
    [1, 'SELECT n FROM t', 'ok'],
  ] as const;
  let last: unknown;
  for (const [stream, text] of schedule) last = await socket.execute(stream, text);
  socket.close();
  await server.close();
  await audit.close();
  expect(last).toMatchObject({ response: { result: { rows: [[{ value: '2' }]] } } });
  const lines = (await readFile(path, 'utf8')).trim().split('\n');
  expect(lines.map((line) => JSON.parse(line))).toMatchObject(
    schedule.map(([, text, outcome]) => ({ sql: text, outcome })),
  );
});

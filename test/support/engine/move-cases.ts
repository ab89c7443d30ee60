/** What must survive a move, a sleep or a shared thread. The mutants in test/sim/mutants/table/pool.ts each fail one of these cases. */
import { deepStrictEqual as same, ok, rejects } from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { ScratchSpace } from '../../../compute-node/engine/scratch/scratch-space.ts';
import { mainThreadSlot } from '../../../compute-node/engine/wasm/memory-budget.ts';
import { KIB } from '../../../src/base/limits.ts';
import { testLimits } from './core-harness.ts';
import { SLOW_ONE, type Tenant, Tenants, until, valuesOf } from './tenants.ts';

const ENDLESS_READ = 'WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) SELECT max(n) FROM r';
const SETTINGS = { foreignKeys: true, concurrentTransactions: false, maxBytes: null };

const scratchBytes = (): number => new ScratchSpace(testLimits, mainThreadSlot).usedBytes;

export const MOVE_CASES: Readonly<Record<string, (tenants: Tenants) => Promise<void>>> = {
  async "a client's state follows it, and ends with a renewal"(tenants) {
    const { run, connection } = await tenants.open();
    const state = 'SELECT last_insert_rowid(), changes(), foreign_keys FROM pragma_foreign_keys';
    await run('PRAGMA foreign_keys = OFF');
    await run('PRAGMA busy_timeout = 7');
    await run('INSERT INTO t VALUES (7, 1), (8, 2)');
    await tenants.sleep();
    same(
      [await run(state), await run('PRAGMA busy_timeout'), connection.hasState],
      [[8n, 2n, 0n], [7n], true],
    );
    connection.renew();
    await tenants.unassignment();
    same(await run(state), [0n, 0n, 1n]);
    // The second client's state is the one that the thread has last reported.
    await run('PRAGMA busy_timeout = 7');
    connection.renew();
    await run('PRAGMA busy_timeout = 7');
    connection.renew();
    await run('PRAGMA busy_timeout = 7');
    await tenants.unassignment();
    same(await run('PRAGMA busy_timeout'), [7n]);
  },

  async 'PRAGMA settings outlast a sleep, and reach no other client'(tenants) {
    const { run, engine, connection } = await tenants.open();
    await run('PRAGMA journal_size_limit = 9007199254740993');
    await run('PRAGMA query_only = ON');
    await tenants.sleep();
    await rejects(run('DELETE FROM t'), /SQLITE_READONLY/);
    same([await run('PRAGMA journal_size_limit'), connection.hasState], [[9007199254740993n], true]);
    await connection.close();
    await valuesOf(await engine.connect({ readonly: false }), 'DELETE FROM t');
  },

  async 'a requested auto_vacuum waits for its VACUUM'(tenants) {
    const { run } = await tenants.open();
    await run('PRAGMA auto_vacuum = FULL');
    await tenants.unassignment();
    await run('VACUUM');
    same(await run('PRAGMA auto_vacuum'), [1n]);
  },

  async 'a lost transaction stays lost'(tenants) {
    const { run } = await tenants.open({ limits: { transactionTimeoutMs: 50 } });
    await run('BEGIN IMMEDIATE');
    await tenants.unassignment();
    await rejects(run('INSERT INTO t VALUES (1, 1)'), /TRANSACTION_TIMEOUT/);
  },

  async 'session state keeps its assignment'(tenants) {
    const { run } = await tenants.open();
    await run('CREATE TEMP TABLE own AS SELECT 5');
    // The reply can arrive before the thread decides whether the assignment rests. Another volume's turn comes after that.
    await tenants.open();
    for (const thread of tenants.pool.writers) thread.evictAll();
    same(await run('SELECT * FROM own'), [5n]);
  },

  async 'transactions in a shared thread keep their rows, temporary tables and deadlines apart'(tenants) {
    const [a, b] = [await tenants.open(), await tenants.open()];
    const brief = await tenants.open({ limits: { transactionTimeoutMs: 50 } });
    for (const sql of [
      'BEGIN',
      'CREATE TEMP TABLE own AS SELECT ?',
      'INSERT INTO t VALUES (?, zeroblob(900000))',
    ])
      await Promise.all([a, b].map(({ run }, i) => run(sql.replace('?', String(i)))));
    await brief.run('BEGIN IMMEDIATE');
    await until(() => !brief.connection.holdsWriterLock);
    const seen = 'SELECT id, own.*, last_insert_rowid() FROM t, own';
    same(await a.run(seen), [0n, 0n, 0n]);
    await a.run('ROLLBACK');
    await b.run('COMMIT');
    same([await a.run('SELECT id FROM t'), await b.run(seen)], [[], [1n, 1n, 1n]]);
  },

  async 'a volume leaves a shared thread alone, whatever it was doing'(tenants) {
    const stays = await tenants.open();
    await stays.run('BEGIN');
    await stays.run('INSERT INTO t VALUES (1, 1)');
    const [thread] = tenants.pool.writers;
    const large = 'INSERT INTO t VALUES (1, zeroblob(900000))';
    const states: [string[], (tenant: Tenant) => boolean][] = [
      [['BEGIN', large], () => scratchBytes() > 0],
      [[large], ({ engine }) => engine.status().commits > 1],
      [['CREATE TEMP TABLE own (a)'], ({ connection }) => connection.hasState],
      [[`INSERT INTO t (v) ${ENDLESS_READ}`], () => thread?.claims === 2],
      [[ENDLESS_READ], ({ engine }) => engine.status().readerThreads > 0],
    ];
    for (const [statements, isReached] of states) {
      const leaves = await tenants.open({ limits: { transactionMemoryBytes: 64 * KIB } });
      leaves.volume.hold();
      void Promise.allSettled(statements.map(leaves.run));
      await until(() => isReached(leaves));
      leaves.volume.depose();
      await until(() => thread?.claims === 1 || stays.ended.length > 0);
      same([await stays.run('SELECT v FROM t'), scratchBytes()], [[1n], 0]);
    }
    await stays.run('COMMIT');
  },

  async "a volume empties its own statement journals during another's transaction, and no others"(tenants) {
    const [a, b] = [
      await tenants.open({ limits: { transactionMemoryBytes: 64 * KIB } }),
      await tenants.open(),
    ];
    const script = `BEGIN; CREATE TEMP TABLE own AS SELECT value AS i, zeroblob(3000) FROM generate_series(1, 200);
      SAVEPOINT s; UPDATE own SET i = -i`;
    for (const { connection } of [b, a]) await connection.runScript(script, { consistency: 'strong' });
    const before = scratchBytes();
    await a.run('COMMIT');
    ok(scratchBytes() < before / 2);
    await b.run('ROLLBACK TO s');
    same(await b.run('SELECT min(i) FROM own'), [1n]);
  },

  async 'a volume runs beside another only by invitation'(tenants) {
    const [a, b] = [await tenants.open(), await tenants.open()];
    await a.run('BEGIN');
    const { sharedTurns } = tenants.pool.status;
    await b.run('SELECT 1');
    ok(tenants.pool.status.sharedTurns > sharedTurns);
  },

  async 'a new assignment waits until the commits are durable'(tenants) {
    const { run, volume, engine } = await tenants.open();
    const other = await engine.connect({ readonly: false });
    volume.hold();
    const first = run('INSERT INTO t VALUES (1, 1)');
    await until(() => volume.waiting > 0);
    await tenants.unassignment();
    const second = valuesOf(other, 'INSERT INTO t VALUES (2, 2)');
    await Promise.all([first, second, sleep(300).then(() => volume.release())]);
    same(await run('SELECT id FROM t'), [1n, 2n]);
  },

  async 'a reader thread notices a schema change across a move'(tenants) {
    const { run, engine } = await tenants.open();
    await run('CREATE VIEW w AS SELECT 1 AS a');
    await tenants.unassignment();
    same(await run(`SELECT a, ${SLOW_ONE} FROM w`), [1n, 1n]);
    await run('DROP VIEW w');
    await run('CREATE VIEW w AS SELECT 2 AS a, 3 AS b');
    await tenants.unassignment();
    same(await run(`SELECT *, ${SLOW_ONE} FROM w UNION ALL SELECT 0, 0, 0`), [2n, 3n, 1n, 0n, 0n, 0n]);
    ok(engine.status().readerThreads > 0);
  },

  async 'a move does not change how far deletions may grow a full volume'(tenants) {
    const { run, engine } = await tenants.open();
    await run('CREATE TABLE trash (v)');
    await run('CREATE TRIGGER keep AFTER DELETE ON t BEGIN INSERT INTO trash VALUES (zeroblob(30000)); END');
    await run('INSERT INTO t (id) SELECT value FROM generate_series(1, 10)');
    engine.applySettings(SETTINGS);
    await run('INSERT INTO trash VALUES (zeroblob(100000))');
    engine.applySettings({ ...SETTINGS, maxBytes: 64 * KIB });
    await rejects(async () => {
      for (let id = 1; id <= 10; id += 1) {
        await run(`DELETE FROM t WHERE id = ${id}`);
        await tenants.unassignment();
      }
    }, /maximum size/);
    same(await run('SELECT count(*) FROM t'), [7n]);
  },

  async 'volumes in one thread keep their data, settings and roles apart'(tenants) {
    const [a, b] = [await tenants.open(), await tenants.open()];
    a.engine.applySettings({ ...SETTINGS, foreignKeys: false });
    const limited = await b.engine.connect({ readonly: false, role: 'write' });
    for (const between of [async () => {}, () => tenants.unassignment(), () => tenants.sleep()]) {
      await a.run("INSERT INTO t (v) VALUES (replace(hex(zeroblob(5000)), '00', 'secret'))");
      await between();
      await rejects(valuesOf(limited, 'DROP TABLE t'), /SQLITE_AUTH/);
      await b.run('INSERT INTO t (v) VALUES (zeroblob(9000))');
      await b.run('VACUUM');
      same([await a.run('PRAGMA foreign_keys'), await b.run('PRAGMA foreign_keys')], [[0n], [1n]]);
      same(await b.run("SELECT sql FROM sqlite_stmt WHERE sql LIKE '%sec' || 'ret%'"), []);
    }
    ok(!Buffer.from(b.volume.replay()).includes('secret'));
  },
};

/** Runs a case for a mutant, which can change the compiled worker but not the bundled one. */
export function runCase(run: (tenants: Tenants) => Promise<void>): Promise<void> {
  const workerUrl = new URL('../../../compute-node/thread-main.js', import.meta.url);
  const tenants = new Tenants(workerUrl, { maxSqlThreads: 1 });
  return run(tenants).finally(() => tenants.close());
}

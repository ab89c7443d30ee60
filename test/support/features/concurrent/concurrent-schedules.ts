/**
 * Interleavings of concurrent and deferred transactions, with the result that each statement must have. The
 * unit tests and the mutants' arena both run them.
 *
 * A line is `CLIENT: SQL => EXPECTED`. EXPECTED is rows (`1,a; 2,b`), `conflict`, or an error code. Without
 * it, the statement must succeed. `CLIENT script:` sends a script, and `CLIENT batch:` several steps.
 */
import { equal } from 'node:assert/strict';
import type { SqlError } from '../../../../compute-node/engine/api.ts';
import { CoreHarness } from '../../engine/core-harness.ts';

const SCHEMA = `
  CREATE TABLE t (id INTEGER PRIMARY KEY, v, u UNIQUE);
  INSERT INTO t VALUES (1, 1, 1), (2, 1, 2);
  CREATE TABLE p (id INTEGER PRIMARY KEY, who);
  CREATE TABLE kid (p REFERENCES p DEFERRABLE INITIALLY DEFERRED, who);
  CREATE TABLE auto (id INTEGER PRIMARY KEY AUTOINCREMENT, who)`;
const BOTH = 'a: BEGIN CONCURRENT\nb: BEGIN CONCURRENT';
const numbers = (count: number): string =>
  `(WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count}) SELECT i FROM n)`;
/** Checks that `sql` makes a concurrent transaction take the lock, and keeps its earlier write. */
const takesLock = (line: string): string => `
  a: BEGIN CONCURRENT
  a: UPDATE t SET v = v + 1 WHERE id = 1
  b: UPDATE t SET v = 10 WHERE id = 1
  ${line}
  b: UPDATE t SET v = 0 => SQLITE_BUSY
  a: COMMIT
  b: SELECT v FROM t WHERE id = 1 => 11`;

export const SCHEDULES: Readonly<Record<string, string>> = {
  'a write that exceeds a limit takes effect once': `
    a: BEGIN CONCURRENT
    a: INSERT INTO p (who) VALUES (zeroblob(3000000))
    a: COMMIT
    b: SELECT count(*) FROM p => 1`,
  'increments of one row both commit': `${BOTH}
    a: UPDATE t SET v = v + 1 WHERE id = 1
    b: UPDATE t SET v = v + 1 WHERE id = 1
    c: SELECT v FROM t WHERE id = 1 => 1
    a: COMMIT
    b: COMMIT
    c: SELECT v FROM t WHERE id = 1 => 3`,
  'a lost update conflicts': `${BOTH}
    a: SELECT v FROM t WHERE id = 1 => 1
    b: SELECT v FROM t WHERE id = 1 => 1
    a: UPDATE t SET v = 2 WHERE id = 1
    b: UPDATE t SET v = 3
    a: COMMIT
    b: COMMIT => conflict
    b: ROLLBACK
    b: SELECT v FROM t => 2; 1`,
  'write skew conflicts': `${BOTH}
    a: SELECT sum(v) FROM t
    b: SELECT sum(v) FROM t
    a: UPDATE t SET v = 0 WHERE id = 1
    b: UPDATE t SET v = 0 WHERE id = 2
    a: COMMIT
    b: COMMIT => conflict`,
  'a row that appears or disappears conflicts': `${BOTH}
    a: SELECT id FROM t WHERE id > 2
    b: SELECT id FROM t WHERE id <= 2
    a: DELETE FROM kid
    b: DELETE FROM kid
    c: UPDATE t SET id = 3 WHERE id = 2
    a: COMMIT => conflict
    b: COMMIT => conflict`,
  'a different number of affected rows conflicts': `${BOTH}
    a: UPDATE t SET v = v - 1 WHERE id = 1 AND v > 0
    b: UPDATE t SET v = v - 1 WHERE id = 1 AND v > 0
    a: COMMIT
    b: COMMIT => conflict`,
  'a different last_insert_rowid conflicts': `${BOTH}
    a: INSERT INTO p (who) SELECT 'a'
    b: INSERT INTO p (who) SELECT 'b'
    a: INSERT INTO kid VALUES (1, 'a')
    b: COMMIT
    a: COMMIT => conflict`,
  'different columns conflict': `
    a: BEGIN CONCURRENT
    a: SELECT * FROM p
    a: UPDATE t SET v = 3
    b: ALTER TABLE p RENAME who TO name
    a: COMMIT => conflict`,
  'an error that does not recur conflicts': `
    a: BEGIN CONCURRENT
    a: INSERT INTO t VALUES (3, 0, 1) => SQLITE_CONSTRAINT
    a: UPDATE t SET v = 9 WHERE id = 2
    b: DELETE FROM t WHERE id = 1
    a: COMMIT => conflict
    b: SELECT id, v FROM t => 2,1`,
  'an error that recurs does not conflict, and keeps what OR FAIL kept': `
    a: BEGIN CONCURRENT
    a: INSERT OR FAIL INTO t VALUES (3, 0, 3), (4, 0, 1) => SQLITE_CONSTRAINT
    b: UPDATE t SET v = 5
    a: COMMIT
    b: SELECT id, v FROM t => 1,5; 2,5; 3,0`,
  'a new error conflicts': `${BOTH}
    a: INSERT INTO t (u) VALUES (7)
    b: INSERT OR ROLLBACK INTO t (u) VALUES (7)
    b: UPDATE t SET v = 9
    a: COMMIT
    b: COMMIT => conflict
    a: SELECT max(v) FROM t => 1`,
  'a missing table that appears conflicts': `
    a: BEGIN CONCURRENT
    a: UPDATE t SET v = 2
    a: SELECT * FROM later => SQLITE_ERROR
    b: CREATE TABLE later (x)
    a: COMMIT => conflict`,
  'a transaction that only reads commits without the lock': `
    a: BEGIN CONCURRENT
    a: SELECT sum(v) FROM t => 2
    b: UPDATE t SET v = 5
    b: BEGIN IMMEDIATE
    a: SELECT sum(v) FROM t => 2
    a: COMMIT`,
  'a COMMIT that cannot get the lock can be repeated': `
    b: BEGIN IMMEDIATE
    b: UPDATE t SET v = 5
    a: BEGIN CONCURRENT TRANSACTION
    a: UPDATE t SET v = v + 1
    a: COMMIT => SQLITE_BUSY
    b: COMMIT
    a: END
    b: SELECT v FROM t => 6; 6`,
  'statements after a conflict are refused until ROLLBACK or BEGIN': `${BOTH}
    a: UPDATE t SET v = v + 1 RETURNING v
    b: UPDATE t SET v = v + 1 RETURNING v
    c: UPDATE t SET v = 5
    a: CREATE TABLE x (y) => conflict
    a: UPDATE t SET v = 99 => conflict
    a script: UPDATE t SET v = 99 => conflict
    a: ROLLBACK
    a: SELECT v FROM t => 5; 5
    b: COMMIT => conflict
    b: UPDATE t SET v = 99 => conflict
    b: BEGIN CONCURRENT
    b: SELECT v FROM t => 5; 5`,
  'savepoints are replayed': `
    a: BEGIN CONCURRENT
    a: SAVEPOINT s
    a: UPDATE t SET v = 7 WHERE id = 2
    a: ROLLBACK TO s
    a: UPDATE t SET v = 8 WHERE id = 2
    a: ROLLBACK TRANSACTION "named" TO s
    a: UPDATE t SET v = v + 1 WHERE id = 1
    a: RELEASE s
    b: UPDATE t SET v = 5 WHERE id = 1
    a: COMMIT
    b: SELECT v FROM t => 6; 1`,
  'deferred foreign keys are checked on the newest state': `
    b: INSERT INTO p VALUES (7, 'x')
    a: BEGIN CONCURRENT
    a: INSERT INTO kid VALUES (7, 'a')
    b: DELETE FROM p
    a: COMMIT => SQLITE_CONSTRAINT
    a: ROLLBACK
    b: SELECT count(*) FROM kid => 0`,
  'foreign keys that were deferred before BEGIN stay deferred': `
    a: CREATE TABLE child (p REFERENCES p)
    a: SELECT * FROM child
    a: PRAGMA defer_foreign_keys = ON
    a: BEGIN CONCURRENT
    a: INSERT INTO child VALUES (7)
    a: INSERT INTO p VALUES (7, 'a')
    b: UPDATE t SET v = 5
    a: COMMIT`,
  'the replay starts from the same changes() and last_insert_rowid()': `
    a: INSERT INTO p VALUES (7, 'a')
    a: BEGIN CONCURRENT
    a: UPDATE t SET v = last_insert_rowid() * 100 + changes() * 10 + total_changes()
    a: INSERT INTO p VALUES (8, 'a')
    b: INSERT INTO kid VALUES (NULL, 'b')
    a: COMMIT
    a: SELECT v, total_changes() FROM t => 711,4; 711,4`,
  'random numbers are replayed': `
    b: CREATE TABLE d (id DEFAULT (hex(randomblob(16))), n)
    a: BEGIN CONCURRENT
    a: INSERT INTO d (n) VALUES (random()), (random()) RETURNING *
    a: SELECT random() FROM ${numbers(50)}
    a: INSERT INTO d (n) VALUES (random()) RETURNING *
    b: INSERT INTO t (v) VALUES (random())
    a: COMMIT
    b: INSERT INTO t (v) VALUES (random())
    a: SELECT count(DISTINCT id), count(DISTINCT n) FROM d => 3,3
    a: SELECT count(DISTINCT v) FROM t => 3`,
  'the clock is replayed': `
    a: BEGIN CONCURRENT
    a: UPDATE t SET v = unixepoch('subsec') WHERE id = 1 RETURNING v
    b: UPDATE t SET v = 5 WHERE id = 2
    b: WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 50000) SELECT count(*) FROM n
    a: COMMIT`,
  'inserts get rowids of their own': `${BOTH}
    a: INSERT INTO p (who) VALUES ('a') RETURNING id => 1
    b: INSERT INTO p VALUES (NULL, 'b'), (null, 'b') RETURNING id => 2; 3
    a: insert into main."P" default values returning id => 4
    a: INSERT INTO kid VALUES (1, 'a')
    b: INSERT INTO kid (who, p) VALUES ('b', last_insert_rowid())
    b: COMMIT
    a: COMMIT
    c: SELECT kid.rowid, kid.who, p.id, p.who FROM kid JOIN p ON p.id = kid.p => 1,a,1,a; 2,b,3,b`,
  'other writers avoid reserved rowids, and the reverse': `
    a: BEGIN CONCURRENT
    a: SELECT count(*) FROM t
    b: INSERT INTO p (who) VALUES ('b') RETURNING id => 1
    a: INSERT INTO p (who) VALUES ('a') RETURNING id => 2
    b: INSERT INTO p (who) VALUES ('b') RETURNING id => 3
    a: INSERT INTO p (who) VALUES ('a') RETURNING id => 4
    b script: BEGIN; INSERT INTO p (who) VALUES ('b'); COMMIT
    a: COMMIT
    b: DELETE FROM p WHERE id = 5 RETURNING who => b
    b: INSERT INTO p (who) VALUES ('b') RETURNING id => 5`,
  'a reserved rowid that was taken conflicts, and replaces nothing': `
    a: BEGIN CONCURRENT
    a: INSERT OR REPLACE INTO p (who) VALUES ('a')
    b: INSERT INTO p (who) SELECT 'b'
    a: COMMIT => conflict
    b: SELECT * FROM p => 1,b`,
  // The first INSERT makes last_insert_rowid() the same whether the upsert inserts or updates.
  'an upsert does not update the row that took its reserved rowid': `
    a: BEGIN CONCURRENT
    a: INSERT INTO kid VALUES (NULL, 'a')
    a: INSERT INTO p (who) VALUES ('a') ON CONFLICT DO UPDATE SET who = excluded.who
    b: INSERT INTO p (who) SELECT 'b'
    a: COMMIT => conflict
    b: SELECT * FROM p => 1,b`,
  'a rewritten INSERT conflicts if its table has changed': `
    a: BEGIN CONCURRENT
    a: INSERT INTO kid VALUES (NULL, 'a')
    b script: DROP TABLE kid; CREATE TABLE kid (who, p)
    a: COMMIT => conflict`,
  'explicit keys are kept': `
    a: BEGIN CONCURRENT
    a: INSERT INTO p VALUES (NULL, 'a'), (2, 'a'), (NULL, 'a') RETURNING id => 1; 2; 3
    a: INSERT INTO p (oid, who) VALUES (10, 'a') RETURNING id => 10
    a: INSERT INTO p (who) VALUES ('a') UNION ALL SELECT 'a' RETURNING id => 11; 12`,
  'AUTOINCREMENT continues above deleted rows': `
    c: INSERT INTO auto VALUES (5, 'c')
    c: DELETE FROM auto
    ${BOTH}
    a: INSERT INTO auto (who) VALUES ('a') RETURNING id => 6
    b: INSERT INTO auto (who) VALUES ('b') RETURNING id => 7
    b: COMMIT
    c: INSERT INTO auto (who) VALUES ('c') RETURNING id => 8
    a: COMMIT
    c: SELECT seq FROM sqlite_sequence => 8`,
  'AUTOINCREMENT never uses the rowid of a deleted row again': `
    a: BEGIN CONCURRENT
    a: INSERT INTO auto (who) VALUES ('a') RETURNING id => 1
    b: INSERT INTO auto (who) SELECT 'b' RETURNING id => 1
    b: DELETE FROM auto
    b: INSERT INTO auto (who) VALUES ('b') RETURNING id => 2
    a: COMMIT => conflict`,
  'upserts take the path of the newest state': `${BOTH}
    a: INSERT INTO t (v, u) VALUES (1, 1) ON CONFLICT (u) DO UPDATE SET v = v + excluded.v
    b: INSERT INTO t AS old (v, u) VALUES (1, 1), (7, 7) ON CONFLICT (u) DO UPDATE SET v = old.v + 1
    a: COMMIT
    b: COMMIT
    c: SELECT v, u FROM t => 3,1; 1,2; 7,7`,
  'triggers fire once': `
    c: CREATE TABLE log (who)
    c: CREATE TRIGGER logs AFTER INSERT ON p BEGIN INSERT INTO log VALUES (new.who); UPDATE p SET who = upper(who) WHERE id = new.id; END
    ${BOTH}
    a: INSERT INTO p (who) VALUES ('a')
    b: INSERT INTO p (who) VALUES ('b')
    b: COMMIT
    a: COMMIT
    c: SELECT who FROM log UNION ALL SELECT who FROM p => b; a; A; B`,
  'a trigger that inserts into its own table gets no reserved rowid': `
    c: CREATE TRIGGER to_kid AFTER INSERT ON p WHEN new.who = 'a' BEGIN INSERT INTO kid VALUES (NULL, 'a'); END
    c: CREATE TRIGGER to_p AFTER INSERT ON kid BEGIN INSERT INTO p (who) VALUES ('copy'); END
    a: BEGIN CONCURRENT
    a: INSERT OR REPLACE INTO p (who) VALUES ('a'), ('a')
    a: SELECT who FROM p => a; copy; a; copy`,
  'a trigger that moves a row under an alias gets no reserved rowid': `
    c: CREATE TRIGGER moves AFTER INSERT ON p WHEN new.who = 'a' BEGIN UPDATE p AS x SET id = id + 1; END
    a: BEGIN CONCURRENT
    a: INSERT OR REPLACE INTO p (who) VALUES ('a'), ('b')
    a: SELECT who FROM p => a; b`,
  'tables of every shape accept concurrent inserts': `
    c: CREATE TABLE odd ("a""b" TEXT PRIMARY KEY, rowid, g AS (rowid + 1))
    c: CREATE TABLE keyed (k PRIMARY KEY) WITHOUT ROWID
    c: CREATE TABLE down (k INTEGER PRIMARY KEY DESC, v)
    ${BOTH}
    a: INSERT INTO odd VALUES ('a', 1) -- a comment
    b: REPLACE INTO [odd]VALUES('b', (SELECT max(1, 2)));
    a: INSERT INTO keyed VALUES ('a')
    b: INSERT INTO keyed VALUES ('b')
    a: INSERT INTO down VALUES (NULL, 'a')
    b: INSERT INTO down VALUES (NULL, 'b')
    b: COMMIT
    a: COMMIT
    c: SELECT oid, * FROM odd => 1,a,1,2; 2,b,2,3
    c: SELECT rowid, k FROM down => 1,null; 2,null`,
  'temporary tables are replayed, and hide tables of the volume': `
    a: CREATE TEMP TABLE p (who, id INTEGER PRIMARY KEY)
    a: BEGIN CONCURRENT
    a: INSERT INTO p VALUES (NULL, NULL)
    a: UPDATE t SET v = 2 WHERE id = 1
    b: UPDATE t SET v = 5 WHERE id = 2
    a: COMMIT
    a: SELECT * FROM p => null,1`,
  'a full-text index is replayed': `
    c: CREATE VIRTUAL TABLE words USING fts5(body)
    c: CREATE TRIGGER indexes AFTER INSERT ON p BEGIN INSERT INTO words (rowid, body) VALUES (new.id, new.who); END
    ${BOTH}
    a: INSERT INTO p (who) VALUES ('red fox')
    b: INSERT INTO p (who) VALUES ('red hen')
    a: SELECT rowid FROM words('fox') => 1
    b: COMMIT
    a: COMMIT
    c: SELECT rowid FROM words('red') => 1; 2
    c: INSERT INTO words (words) VALUES ('integrity-check')`,
  'an overtaken rowid conflicts if the transaction scans its table': `${BOTH}
    a: INSERT INTO p (who) VALUES ('a')
    b: INSERT INTO p (who) VALUES ('b')
    a: SELECT count(*) FROM p WHERE id < last_insert_rowid() => 0
    b: SELECT count(*) FROM p WHERE id < last_insert_rowid() => 0
    b: COMMIT
    a: COMMIT => conflict`,
  'an overtaken rowid conflicts if the transaction scans a table with a copy of it': `
    c: CREATE TABLE copy (id PRIMARY KEY) WITHOUT ROWID
    c: CREATE TRIGGER copies AFTER INSERT ON p BEGIN INSERT INTO copy VALUES (new.id); END
    ${BOTH}
    a: INSERT INTO p (who) VALUES ('a')
    b: INSERT INTO p (who) VALUES ('b')
    a: SELECT count(*) FROM copy WHERE id < last_insert_rowid() => 0
    b: COMMIT
    a: COMMIT => conflict`,
  'an overtaken rowid conflicts if a virtual table shows the newer one': `
    c: CREATE VIRTUAL TABLE words USING fts5(who, content = p)
    ${BOTH}
    a: INSERT INTO p (who) VALUES ('a')
    b: INSERT INTO p (who) VALUES ('b')
    a: INSERT INTO kid VALUES ((SELECT max(rowid) FROM words), 'a')
    b: COMMIT
    a: COMMIT => conflict`,
  'an overtaken rowid does not overwrite a newer one': `${BOTH}
    a: INSERT INTO p (who) VALUES ('a')
    b: INSERT INTO p (who) VALUES ('b')
    a: UPDATE t SET v = 10 + last_insert_rowid() WHERE id = 1
    b: UPDATE t SET v = 10 + last_insert_rowid() WHERE id = 1
    b: COMMIT
    a: COMMIT => conflict`,
  'an overtaken transaction may look up keys, add to numbers and scan other tables': `${BOTH}
    a: INSERT OR REPLACE INTO p (who) VALUES ('a'), ('a')
    a: SELECT who FROM p WHERE id = last_insert_rowid() => a
    a: INSERT INTO t (u) VALUES ('a') RETURNING id => 3
    a: SELECT id FROM t WHERE u = 'a' => 3
    a: SELECT count(*) FROM auto
    a: UPDATE t SET v = v + 0.1 WHERE id = 1
    b: INSERT INTO p (who) VALUES ('b')
    b: INSERT INTO t (u) VALUES ('b')
    b: UPDATE t SET v = v + 0.7 WHERE id = 1
    b: COMMIT
    a: COMMIT`,
  'an overtaken transaction that has taken the lock conflicts at its first scan': `${BOTH}
    a: INSERT INTO p (who) VALUES ('a')
    b: INSERT INTO p (who) VALUES ('b')
    b: COMMIT
    a script: INSERT INTO p (who) VALUES ('a'); SELECT * FROM t
    a script: CREATE TABLE newest AS SELECT max(id) FROM p; COMMIT => conflict
    a: ROLLBACK
    a: SELECT who FROM p => b`,
  'a BEFORE INSERT trigger sees -1 for a generated rowid': `
    c: CREATE TRIGGER "after" INSERT ON p BEGIN INSERT INTO kid VALUES (NULL, 0-NEW.id-0); END
    c: CREATE TRIGGER checks BEFORE INSERT ON auto WHEN new.who IS NULL BEGIN SELECT RAISE(ABORT, 'who?'); END
    ${BOTH}
    a: INSERT INTO auto (who) VALUES ('a') RETURNING id => 1
    b: INSERT INTO auto (who) VALUES ('b') RETURNING id => 2
    c: INSERT INTO p VALUES (5, 'c')
    b: ROLLBACK
    b: BEGIN CONCURRENT
    b: INSERT INTO p (who) VALUES ('b')
    c: INSERT INTO p (who) VALUES ('c')
    b: SELECT who FROM kid => -5; 1
    c: SELECT who FROM kid => -5; 1`,
  'a statement that fails or reads no table still fixes the snapshot': `
    c: CREATE VIEW version AS SELECT 1
    ${BOTH}
    a: SELECT * FROM later => SQLITE_ERROR
    b: SELECT * FROM version => 1
    c script: CREATE TABLE later (x); DROP VIEW version; UPDATE t SET v = 2
    a: SELECT v FROM t => 1; 1
    b: SELECT v FROM t => 1; 1
    a: DELETE FROM kid
    a: COMMIT => conflict`,
  'an unrelated schema change does not conflict': `
    a: BEGIN CONCURRENT
    a: INSERT INTO p (who) VALUES ('a')
    b: CREATE INDEX by_who ON p (who)
    a: COMMIT
    b: SELECT id FROM p INDEXED BY by_who WHERE who = 'a' => 1`,
  'a new trigger conflicts with a write that would fire it': `${BOTH}
    a: UPDATE t SET v = 2 WHERE id = 1
    b: INSERT INTO p (who) VALUES ('b')
    c: CREATE TRIGGER logs AFTER UPDATE ON t BEGIN INSERT INTO auto (who) VALUES (new.v); END
    a: COMMIT => conflict
    b: COMMIT
    c: SELECT count(*) FROM auto => 0`,
  'a new foreign key conflicts with a write that would cascade': `
    a: BEGIN CONCURRENT
    a: DELETE FROM t WHERE id = 1
    b script: CREATE TABLE part (t REFERENCES t ON DELETE CASCADE); INSERT INTO part VALUES (1)
    a: COMMIT => conflict
    b: SELECT count(*) FROM part => 1`,
  'a schema change takes the lock': takesLock('a: CREATE TABLE x (y)'),
  'a PRAGMA takes the lock': takesLock('a: PRAGMA user_version = 3'),
  'a script takes the lock': takesLock('a script: SELECT 1; SELECT 2'),
  'a large statement takes the lock': takesLock(`a: SELECT 1 ${`/*${'x'.repeat(1_000)}*/`.repeat(1_044)}`),
  'a large result takes the lock': takesLock(`a: SELECT zeroblob(10000) FROM ${numbers(200)}`),
  'a long statement takes the lock': takesLock(`a: SELECT count(*) FROM ${numbers(200_000)} => 200000`),
  'a large write takes the lock': `${takesLock('a: INSERT INTO p (who) VALUES (zeroblob(3000000))')}
    b: SELECT count(*) FROM p => 1`,
  'a large RETURNING takes the lock': `${takesLock(`a: INSERT INTO p (who) SELECT i FROM ${numbers(200)} RETURNING zeroblob(10000)`)}
    b: SELECT count(*) FROM p => 200`,
  'many statements take the lock': takesLock(`a batch: ${'SELECT 1; '.repeat(1_000)} SELECT 1`),
  'a batch or script with its own COMMIT takes the lock': `
    b: BEGIN IMMEDIATE
    a script: BEGIN CONCURRENT; SELECT 1; COMMIT => SQLITE_BUSY
    a batch: BEGIN CONCURRENT; SELECT 1; COMMIT => SQLITE_BUSY
    b: COMMIT
    a script: /* one */ begin concurrent; UPDATE t SET v = 2; COMMIT; BEGIN CONCURRENT; UPDATE t SET v = v + 1; COMMIT
    b: SELECT v FROM t => 3; 3`,
  'scripts can begin and end a concurrent transaction': `
    a script: SELECT 1; BEGIN CONCURRENT; -- the end
    a: UPDATE t SET v = v + 1
    b: UPDATE t SET v = 5
    a script: COMMIT
    b: SELECT v FROM t => 6; 6
    a: BEGIN CONCURRENT
    a: DELETE FROM t
    b: BEGIN IMMEDIATE
    a script: ROLLBACK`,
  'other uses of the word remain errors': `
    a: BEGIN CONCURRENTLY => SQLITE_ERROR
    a: BEGIN DEFERRED CONCURRENT => SQLITE_ERROR
    a: BEGIN CONCURRENT
    a: BEGIN CONCURRENT => SQLITE_ERROR
    a: UPDATE t SET v = v + 1
    b: UPDATE t SET v = 5
    a: COMMIT`,
  'a deferred transaction continues if its reads are unchanged': `
    a: BEGIN
    a: SELECT v, random(), unixepoch('subsec') FROM t WHERE id = 1
    a: SAVEPOINT s
    b: UPDATE t SET v = 5 WHERE id = 2
    a: UPDATE t SET v = v + 1 RETURNING v => 2; 6
    a: ROLLBACK TO s
    a script: UPDATE t SET v = v * 2
    a: COMMIT
    b: SELECT v FROM t => 2; 10`,
  'a transaction begun by SAVEPOINT continues in a script': `
    a: SAVEPOINT s
    a script: SELECT v FROM t WHERE id = 1
    b: UPDATE t SET v = 5 WHERE id = 2
    a script: UPDATE t SET v = v + 1; RELEASE s
    b: SELECT v FROM t => 2; 6`,
  'a deferred transaction keeps its snapshot and savepoints if its reads have changed': `
    a: BEGIN
    a: SELECT v FROM t WHERE id = 1 => 1
    a: SAVEPOINT s
    b: UPDATE t SET v = 5
    a: UPDATE t SET v = 2 => conflict
    b: UPDATE t SET v = 6
    a: SELECT v FROM t => 1; 1
    a: RELEASE s
    a: UPDATE t SET v = 2 => conflict
    a: COMMIT
    a: SELECT v FROM t => 6; 6`,
  'a deferred transaction is not replayed past a limit, a PRAGMA or a schema change': `
    a: BEGIN
    a: SELECT zeroblob(10000) FROM t, ${numbers(100)}
    b: BEGIN
    b: PRAGMA user_version
    c: PRAGMA user_version = 1
    a: DELETE FROM p => conflict
    b: DELETE FROM p => conflict
    a: ROLLBACK
    a: BEGIN
    a: SELECT * FROM t
    c: CREATE TABLE x (y)
    a: DELETE FROM p => conflict`,
};

/** Throws if a statement has another result than its line expects. */
export async function runSchedule(schedule: string): Promise<void> {
  const h = await CoreHarness.create({ limits: { busyTimeoutMs: 0 } });
  equal(h.script(h.connect(), SCHEMA), null);
  const clients: Readonly<Record<string, number>> = { a: h.connect(), b: h.connect(), c: h.connect() };
  for (const line of schedule.trim().split(/\s*\n\s*/)) {
    const [, name = '', form, sql = '', expected] = /^(\w)(?: (\w+))?: (.*?)(?: => (.*))?$/.exec(line) ?? [];
    const client = clients[name] ?? 0;
    const results =
      form === 'script'
        ? [{ rows: [], error: h.script(client, sql) }]
        : h.run(client, ...(form === 'batch' ? sql.split('; ') : [sql]));
    const error = results.find((result) => result.error !== null)?.error ?? null;
    if (error === null && expected === undefined) continue;
    const rows = results[0]?.rows.map((row) => row.map(String).join()).join('; ');
    const actual = error === null ? rows : errorName(error);
    equal(actual, expected, `${line.slice(0, 200)}: got ${actual} ${error?.message ?? ''}`);
  }
  equal(h.rows(h.connect(), 'PRAGMA integrity_check')[0]?.[0], 'ok');
}

export function errorName({ code, extendedCode }: SqlError): string {
  return extendedCode === 'SQLITE_BUSY_SNAPSHOT' ? 'conflict' : code;
}

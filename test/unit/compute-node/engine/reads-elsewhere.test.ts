/** A statement gives the same events, outcome and LSN in whichever thread it runs. */
import { beforeAll, describe, expect, it } from 'vitest';
import type { BatchEvent, SqlValue } from '../../../../compute-node/engine/api.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';
import { AllReadsAreLong, ReaderBeside } from '../../../support/engine/inline-reader.ts';

type Statement = string | readonly [string, ...SqlValue[]];

const SETUP = [
  'CREATE TABLE t (id INTEGER PRIMARY KEY, v VARCHAR(10) COLLATE NOCASE, b BLOB, r REAL, j JSON)',
  `INSERT INTO t VALUES (1, 'a', x'00ff', 1.5, '{"a":[1,2]}'), (2, 'B', NULL, -0.0, '[]'), (3, 'c', zeroblob(5000), 9e999, '{}')`,
  'CREATE INDEX tv ON t(v)',
  'CREATE VIRTUAL TABLE f USING fts5(x, y)',
  "INSERT INTO f VALUES ('hello world', 'foo'), ('hello there', 'baz')",
  'CREATE VIRTUAL TABLE rt USING rtree(id, minx, maxx)',
  'INSERT INTO rt VALUES (1, 0, 10), (2, 5, 20)',
  'CREATE VIEW w AS SELECT id, v, count(*) OVER () AS n FROM t',
] as const;

const CASES: Readonly<Record<string, readonly Statement[]>> = {
  queries: [
    'SELECT * FROM t',
    'SELECT * FROM w',
    'SELECT rowid, * FROM t ORDER BY v DESC',
    "SELECT highlight(f, 0, '<', '>'), bm25(f) FROM f('hello') ORDER BY rank",
    'SELECT * FROM rt WHERE minx < 7',
    'SELECT t.id, e.* FROM t, json_tree(t.j) e',
    'SELECT name, sum(pgsize) FROM dbstat GROUP BY name',
    'SELECT * FROM sqlite_schema',
    "SELECT * FROM pragma_table_xinfo('t')",
    'SELECT * FROM pragma_database_list',
    'SELECT * FROM pragma_table_list',
    'SELECT * FROM pragma_function_list ORDER BY 1, 2, 3, 4, 5, 6',
    'SELECT last_insert_rowid(), changes(), total_changes()',
    'VALUES (1, 2), (3, 4)',
    'SELECT id FROM t WHERE 0',
    'SELECT 1 AS "a b", 2 AS "a b"',
  ],
  arguments: [
    ['SELECT ?', -0],
    ['SELECT ?, ?2, ?1', 9007199254740993n, 'x'],
    ['SELECT ?', -(2n ** 63n)],
    ['SELECT ?', 2n ** 63n],
    ['SELECT ?, typeof(?1)', new Uint8Array([0, 255])],
    ['SELECT ?, typeof(?1)', new Uint8Array()],
    ['SELECT ?', 'a\0b'],
    ['SELECT :a, $b, @c', 'x', null, 2.5],
    ['SELECT ?'],
    ['SELECT 1', 5n],
    ['SELECT ?5', 1n],
  ],
  errors: [
    'SELECT',
    'SELECT * FROM nowhere',
    'SELECT id, nothing FROM t',
    'SELECT 1; SELECT 2',
    "SELECT json('{')",
    'SELECT abs(-9223372036854775808)',
    "SELECT CAST(x'ff' AS TEXT)",
    'SELECT zeroblob(20000000)',
    "SELECT load_extension('x')",
    "SELECT 'x' COLLATE nothing",
    `SELECT * FROM f WHERE f MATCH '"'`,
  ],
  writes: [
    "WITH x(a) AS (VALUES (50)) INSERT INTO t(id, v) SELECT a, 'w' FROM x RETURNING id, v",
    'SELECT changes(), total_changes(), last_insert_rowid()',
    'WITH x(a) AS (VALUES (50)) DELETE FROM t WHERE id IN (SELECT a FROM x)',
    'SELECT changes(), total_changes(), last_insert_rowid()',
  ],
  transactions: [
    'BEGIN',
    'SELECT nothing FROM t',
    'SELECT count(*) FROM t',
    'INSERT INTO t(id) VALUES (90)',
    'SELECT count(*) FROM t',
    'SAVEPOINT a',
    'DELETE FROM t',
    'ROLLBACK TO a',
    'SELECT count(*) FROM t',
    'COMMIT',
    'SAVEPOINT a',
    'SELECT count(*) FROM t',
    'RELEASE a',
    'BEGIN TRANSACTION READONLY',
    'SELECT count(*) FROM t',
    'INSERT INTO t(id) VALUES (91)',
    'SELECT count(*) FROM t',
    'COMMIT',
  ],
  'schemas that change': [
    'ALTER TABLE t ADD COLUMN more INT DEFAULT 5',
    'SELECT * FROM t WHERE id = 1',
    'ALTER TABLE t RENAME COLUMN more TO less',
    'SELECT * FROM t WHERE id = 1',
    'SELECT more FROM t',
    'ALTER TABLE t DROP COLUMN less',
    'SELECT * FROM t WHERE id = 1',
    'CREATE TABLE late (x MYTYPE)',
    'SELECT * FROM late',
    'DROP TABLE late',
    'SELECT * FROM late',
  ],
  settings: [
    'PRAGMA foreign_keys = OFF',
    'SELECT * FROM pragma_foreign_keys',
    'PRAGMA busy_timeout = 7',
    'SELECT * FROM pragma_busy_timeout',
    'PRAGMA case_sensitive_like = ON',
    "SELECT 'A' LIKE 'a'",
    'PRAGMA reverse_unordered_selects = ON',
    'SELECT id FROM t',
    'CREATE TEMP TABLE own (x)',
    'INSERT INTO own VALUES (5)',
    'SELECT * FROM own',
  ],
};

/** Returns the events as the client sees them, however they were split. */
function reported(events: readonly BatchEvent[]): unknown[] {
  return events.flatMap((event): unknown[] => {
    if (event.kind === 'rows') return [...event.rows];
    // Resource use is only for insights, and depends on what each thread's SQLite has cached.
    return [{ ...event, durationMs: 0, use: null }];
  });
}

describe('a read in another thread', () => {
  let here: CoreHarness;
  let there: CoreHarness;
  let reader: ReaderBeside;

  beforeAll(async () => {
    here = await CoreHarness.create();
    there = await CoreHarness.create({ longReads: new AllReadsAreLong() });
    reader = await ReaderBeside.create(there);
    for (const harness of [here, there]) harness.ok(harness.connect(), ...SETUP);
  });

  for (const [name, statements] of Object.entries(CASES)) {
    it(`returns what it would in the writer's thread: ${name}`, () => {
      const before = reader.outcomes.length;
      const [a, b] = [here.connect(), there.connect()];
      for (const statement of statements) {
        const [home, away] = [here.startSteps(a, statement), there.startSteps(b, statement)];
        here.finish(home);
        there.finish(away);
        const [expected, actual] = [here.output(home), there.output(away)];
        expect(reported(actual.events), String(statement)).toEqual(reported(expected.events));
        expect(actual.done, String(statement)).toEqual(expected.done);
        expect(actual.lsn, String(statement)).toBeGreaterThanOrEqual(expected.lsn);
      }
      expect(reader.outcomes.length).toBeGreaterThan(before);
      here.disconnect(a);
      there.disconnect(b);
    });
  }

  it('moves to another thread again after its client has queried sqlite_stmt', () => {
    const client = there.connect();
    there.rows(client, 'SELECT id FROM t');
    there.rows(client, 'SELECT sql FROM sqlite_stmt');
    const before = reader.outcomes.length;
    there.rows(client, 'SELECT id FROM t');
    expect(reader.outcomes.slice(before)).toEqual(['ok']);
  });

  it('leaves its client with an LSN at which the same can be read again', () => {
    const [writer, client] = [there.connect(), there.connect()];
    there.rows(client, 'SELECT count(*) FROM t');
    there.ok(writer, "INSERT INTO t (id, v) VALUES (1000, 'new')");
    const run = there.startSteps(client, 'SELECT v FROM t WHERE id = 1000');
    there.finish(run);
    expect(reported(there.output(run).events)).toContainEqual(['new']);
    expect(there.output(run).lsn).toBe(there.volume.headLsn);
  });
});

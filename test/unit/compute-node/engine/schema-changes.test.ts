/**
 * After a schema change, every new stream sees it, whichever SQLite handle it gets and whatever it runs
 * first. No stream sees it before it is durable. A freshly opened plain SQLite gives the expected results.
 */
import { describe, expect, it } from 'vitest';
import { CoreHarness } from '../../../support/engine/core-harness.ts';
import { openPlainDatabase } from '../../../support/sqlite/plain-sqlite.ts';

interface Change {
  readonly what: string;
  readonly before: readonly string[];
  readonly change: readonly string[];
  /** Each statement runs in streams of its own, and is rolled back. */
  readonly asked: readonly string[];
}

const CHANGES: readonly Change[] = [
  {
    what: 'a table with another number of columns',
    before: ['CREATE TABLE t (a)', 'INSERT INTO t VALUES (1)'],
    change: ['DROP TABLE t', 'CREATE TABLE t (a, b)'],
    asked: ['INSERT INTO t VALUES (1, 2)', 'INSERT INTO t (b) VALUES (2) RETURNING *', 'SELECT * FROM t'],
  },
  {
    what: 'a unique index',
    before: ['CREATE TABLE t (word TEXT, n INT)', "INSERT INTO t VALUES ('a', 1)"],
    change: ['CREATE UNIQUE INDEX by_word ON t (word)'],
    asked: [
      "INSERT INTO t VALUES ('a', 1) ON CONFLICT (word) DO UPDATE SET n = n + 1 RETURNING n",
      "INSERT INTO t VALUES ('a', 1)",
      'PRAGMA index_list(t)',
      'SELECT name, "unique" FROM pragma_index_list(\'t\')',
      'SELECT n FROM t INDEXED BY by_word',
    ],
  },
  {
    what: 'an index that is gone',
    before: [
      'CREATE TABLE t (a UNIQUE, b)',
      'CREATE UNIQUE INDEX by_b ON t (b)',
      'INSERT INTO t VALUES (1, 1)',
    ],
    change: ['DROP INDEX by_b'],
    asked: [
      'INSERT INTO t VALUES (2, 1)',
      'INSERT INTO t VALUES (2, 1) ON CONFLICT (b) DO NOTHING',
      'PRAGMA index_xinfo(by_b)',
    ],
  },
  {
    what: 'a column more',
    before: ['CREATE TABLE t (id INTEGER PRIMARY KEY)', 'INSERT INTO t VALUES (1)'],
    change: ['ALTER TABLE t ADD COLUMN weight REAL DEFAULT 1.5'],
    asked: [
      'SELECT * FROM t',
      'SELECT weight FROM t',
      'INSERT INTO t VALUES (2, 2.5)',
      'INSERT INTO t SELECT id + 1, weight FROM t RETURNING *',
      'PRAGMA table_info(t)',
      "SELECT name, type FROM pragma_table_info('t')",
    ],
  },
  {
    what: 'a column less, and one of another name',
    before: ['CREATE TABLE t (a, b, c)', 'INSERT INTO t VALUES (1, 2, 3)'],
    change: ['ALTER TABLE t DROP COLUMN a', 'ALTER TABLE t RENAME COLUMN b TO bee'],
    asked: [
      'SELECT * FROM t',
      'SELECT bee FROM t',
      'INSERT INTO t VALUES (1, 2)',
      'UPDATE t SET bee = c RETURNING *',
    ],
  },
  {
    what: 'a table of another name, with a view in its place',
    before: ['CREATE TABLE t (a)', 'INSERT INTO t VALUES (1)'],
    change: ['ALTER TABLE t RENAME TO u', 'CREATE VIEW t AS SELECT a, a + 1 AS b FROM u'],
    asked: ['SELECT * FROM t', 'SELECT * FROM u', 'INSERT INTO t VALUES (2)', 'PRAGMA table_list(t)'],
  },
  {
    what: 'a view that shows something else',
    before: ['CREATE TABLE t (a, b)', 'INSERT INTO t VALUES (1, 2)', 'CREATE VIEW v AS SELECT a FROM t'],
    change: ['DROP VIEW v', 'CREATE VIEW v AS SELECT b, a FROM t'],
    asked: ['SELECT * FROM v', 'PRAGMA table_info(v)', 'SELECT * FROM (SELECT * FROM v)'],
  },
  {
    what: 'a trigger',
    before: ['CREATE TABLE t (a)', 'CREATE TABLE log (a)'],
    change: ['CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log VALUES (NEW.a); END'],
    asked: ['INSERT INTO t VALUES (1), (2)', 'DROP TRIGGER IF EXISTS g', 'DROP TRIGGER g'],
  },
  {
    what: 'generated columns',
    before: ['CREATE TABLE t (a, b)', 'INSERT INTO t VALUES (1, 2)'],
    change: ['DROP TABLE t', 'CREATE TABLE t (a, b AS (a * 2), c AS (a + 1) STORED)'],
    asked: [
      'INSERT INTO t VALUES (3)',
      'INSERT INTO t (a) VALUES (3) RETURNING b, c',
      'PRAGMA table_xinfo(t)',
      'INSERT INTO t VALUES (1, 2)',
    ],
  },
  {
    what: 'a full-text table of other columns',
    before: ['CREATE VIRTUAL TABLE t USING fts5 (title)', "INSERT INTO t VALUES ('one')"],
    change: [
      'DROP TABLE t',
      'CREATE VIRTUAL TABLE t USING fts5 (title, body)',
      "INSERT INTO t VALUES ('two', 'words')",
    ],
    asked: [
      "SELECT * FROM t WHERE t MATCH 'words'",
      "INSERT INTO t VALUES ('three', 'more')",
      "INSERT INTO t (t) VALUES ('integrity-check')",
    ],
  },
  {
    what: 'a reference',
    before: ['CREATE TABLE p (id INTEGER PRIMARY KEY)', 'CREATE TABLE t (p)'],
    change: ['DROP TABLE t', 'CREATE TABLE t (p INT REFERENCES p (id) ON DELETE CASCADE) STRICT'],
    asked: ['PRAGMA foreign_key_list(t)', "INSERT INTO t VALUES ('text')"],
  },
  {
    what: 'statistics',
    before: ['CREATE TABLE t (a)', 'CREATE INDEX by_a ON t (a)', 'INSERT INTO t VALUES (1), (1)'],
    change: ['ANALYZE'],
    asked: ['SELECT * FROM sqlite_stat1'],
  },
];

interface Responses {
  /** The columns, or the error that explains why there are none. */
  readonly described: readonly unknown[];
  readonly answered: readonly unknown[];
}

function orError<T>(request: () => T): T | { readonly error: string } {
  try {
    return request();
  } catch (error) {
    return { error: (error as Error).message };
  }
}

/** Returns plain SQLite's response to each statement after `script`. */
async function rightResponses(script: readonly string[], requested: readonly string[]): Promise<Responses> {
  const plain = await openPlainDatabase();
  for (const sql of script) plain.run(sql);
  return {
    described: requested.map((sql) => orError(() => plain.describe(sql))),
    answered: requested.map((sql) => {
      plain.run('SAVEPOINT asked');
      const response = orError(() => plain.query(sql));
      plain.run('ROLLBACK TO asked; RELEASE asked');
      return response;
    }),
  };
}

/**
 * Runs each statement in its own stream, with all streams open at once. A transaction uses the newest state,
 * and a description uses the durable state.
 */
function responsesOf(h: CoreHarness, requested: readonly string[]): Responses {
  const clients = requested.map(() => h.connect());
  const described = requested.map((sql, i) => {
    const run = h.start(clients[i] as number, { kind: 'describe', sql });
    h.finish(run);
    const { done } = h.output(run);
    return done?.description?.columns.map(({ name }) => name) ?? { error: done?.error?.message };
  });
  const answered = requested.map((sql, i) => {
    const client = clients[i] as number;
    const [, result] = h.run(client, 'BEGIN', sql, 'ROLLBACK');
    const inScript = h.script(client, `BEGIN; ${sql}; ROLLBACK`);
    if (inScript !== null) h.run(client, 'ROLLBACK');
    expect(inScript?.message, `in a script: ${sql}`).toBe(result?.error?.message);
    return result?.error === null
      ? { columns: result.columns, rows: result.rows }
      : { error: result?.error.message };
  });
  for (const client of clients) h.disconnect(client);
  return { described, answered };
}

describe('after a change of the schema', () => {
  it.each(CHANGES)('new streams know $what', async ({ before, change, asked }) => {
    const h = await CoreHarness.create();
    const owner = h.connect();
    h.ok(owner, ...before);
    const old = await rightResponses(before, asked);
    const right = await rightResponses([...before, ...change], asked);
    // One handle per statement learns the old schema and prepares against it.
    expect(responsesOf(h, asked)).toEqual(old);
    const { handles } = h.core;

    h.volume.hold();
    h.ok(owner, ...change);
    h.disconnect(owner);
    expect(responsesOf(h, asked)).toEqual({ described: old.described, answered: right.answered });
    h.volume.release();
    expect(responsesOf(h, asked)).toEqual(right);
    expect(h.core.handles).toBe(handles);
  });
});

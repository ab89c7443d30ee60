import { expect, it } from 'vitest';
import type { SqlClient } from '../../../../../compute-node/sql-client/sql-client.ts';
import { dump } from '../../../../../compute-node/features/dump/dump.ts';
import { SqlSplitter } from '../../../../../cli/shell/splitter.ts';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';
import { dumpOf } from '../../../../support/engine/dump-of.ts';

it.each([
  ['TRANSACTION_TIMEOUT', null],
  ['SQLITE_INTERRUPT', 'SQLITE_INTERRUPT_TIMEOUT'],
])('suggests an export when a dump ends with %s', async (code, extendedCode) => {
  const error = { code, extendedCode, message: 'too late', offset: null };
  const client: SqlClient = {
    isAutocommit: true,
    run: async ([statement], onEvent) => {
      if (!statement?.sql.includes('BEGIN')) await onEvent({ kind: 'step-error', step: 0, error });
    },
    interrupt: () => false,
    close: () => undefined,
  };
  await expect(dump(client, () => undefined, null)).rejects.toMatchObject({
    code: 'TIMEOUT',
    nextStep: expect.stringContaining('`tidemark export`'),
  });
});

it('writes virtual tables in a form that the engine accepts', async () => {
  const h = await CoreHarness.create();
  const c = h.connect();
  h.ok(
    c,
    `CREATE VIRTUAL TABLE "it's ""bare""" USING fts5(body, content='',\n contentless_delete=1)`,
    `INSERT INTO "it's ""bare"""(rowid, body) VALUES (3, 'low tide'), (9, 'high tide')`,
    'CREATE VIRTUAL TABLE place USING rtree(id, x0, x1)',
    'INSERT INTO place VALUES (1, 2, 3)',
    // The index's content table is dropped.
    'CREATE TABLE note (body)',
    "INSERT INTO note VALUES ('deep sea')",
    "CREATE VIRTUAL TABLE found USING fts5(body, content='note')",
    "INSERT INTO found(found) VALUES ('rebuild')",
    'DROP TABLE note',
  );
  const text = await dumpOf(h, c);
  const copy = await CoreHarness.create();
  const d = copy.connect();
  expect(copy.script(d, text)).toBe(null);
  const schema = 'SELECT type, name, sql FROM sqlite_schema ORDER BY name';
  expect(copy.rows(d, schema)).toEqual(h.rows(c, schema));
  expect(copy.rows(d, `SELECT rowid FROM "it's ""bare""" WHERE "it's ""bare""" MATCH 'low'`)).toEqual([[3n]]);
  expect(copy.rows(d, 'SELECT * FROM place')).toEqual([[1n, 2, 3]]);
  expect(copy.rows(d, "SELECT rowid FROM found WHERE found MATCH 'sea'")).toEqual([[1n]]);
});

it.each([' -- note', ' -- note\n', ' /* note', ' /* note */', ' /* a */ -- b /* c', ' /* a -- b\n', ' /*/'])(
  'writes statements that can be read back when they end in %j',
  async (comment) => {
    const h = await CoreHarness.create();
    const c = h.connect();
    const statements = [
      'CREATE TABLE t (x, y)',
      'CREATE TABLE keyed (k PRIMARY KEY) WITHOUT ROWID',
      'CREATE INDEX by_x ON t (x)',
      "CREATE INDEX some_y ON t (y) WHERE y <> '--'",
      'CREATE VIEW v AS SELECT x FROM t',
      'CREATE TRIGGER copy AFTER INSERT ON t BEGIN INSERT INTO keyed VALUES (new.x); END',
      'CREATE VIRTUAL TABLE words USING fts5(body)',
      'INSERT INTO t VALUES (1, 2)',
    ];
    h.ok(c, ...statements.map((sql) => sql + comment));
    const splitter = new SqlSplitter();
    const dumped = (await dumpOf(h, c)).split('\n').flatMap((line) => splitter.pushLine(line));
    expect(splitter.finish()).toBe(null);
    const copy = await CoreHarness.create();
    const d = copy.connect();
    copy.ok(d, ...dumped.map(({ text }) => text));
    const names = 'SELECT type, name FROM sqlite_schema ORDER BY name';
    expect(copy.rows(d, names)).toEqual(h.rows(c, names));
    expect(copy.rows(d, 'SELECT * FROM v, keyed')).toEqual([[1n, 1n]]);
  },
);

it('keeps the index of a contentless table whose options have comments', async () => {
  const h = await CoreHarness.create();
  const c = h.connect();
  h.ok(
    c,
    "CREATE VIRTUAL TABLE words USING fts5(body, -- the text is stored elsewhere\n content='')",
    "INSERT INTO words(rowid, body) VALUES (3, 'low tide')",
  );
  const copy = await CoreHarness.create();
  const d = copy.connect();
  expect(copy.script(d, await dumpOf(h, c))).toBe(null);
  expect(copy.rows(d, "SELECT rowid FROM words WHERE words MATCH 'low'")).toEqual([[3n]]);
});

it.each([
  [
    'an external-content index',
    "CREATE VIRTUAL TABLE found USING fts5(name, content=fruit); INSERT INTO found(found) VALUES ('rebuild')",
  ],
  [
    'an index that the application fills',
    'CREATE VIRTUAL TABLE found USING fts5(name); INSERT INTO found(rowid, name) SELECT rowid, name FROM fruit',
  ],
  ['an R-tree', 'CREATE VIRTUAL TABLE box USING rtree(id, x0, x1)'],
  ['a trigger', 'CREATE TRIGGER log AFTER DELETE ON fruit BEGIN INSERT INTO bare VALUES (old._ROWID_); END'],
  ['a view', 'CREATE VIEW numbered AS SELECT "oid", name FROM fruit'],
])('keeps the rowids that %s may refer to', async (_, reference) => {
  const h = await CoreHarness.create();
  const c = h.connect();
  const script = `
    CREATE TABLE fruit (name TEXT PRIMARY KEY);
    INSERT INTO fruit VALUES ('plum'), ('fig'), ('pear'); DELETE FROM fruit WHERE name = 'fig';
    CREATE TABLE bare (rowid); INSERT INTO bare(oid, rowid) VALUES (-1, 'a'), (2, 'b');
    CREATE TABLE falling (id INTEGER PRIMARY KEY DESC); INSERT INTO falling(oid, id) VALUES (4, 9);
    CREATE TABLE dense (name TEXT PRIMARY KEY); INSERT INTO dense VALUES ('z'), ('a');
    CREATE TABLE keyed (id INTEGER PRIMARY KEY); INSERT INTO keyed VALUES (7);`;
  expect(h.script(c, script)).toBe(null);
  expect(await dumpOf(h, c)).toContain("INSERT INTO fruit VALUES('pear');");
  h.ok(c, 'ROLLBACK');
  expect(h.script(c, reference)).toBe(null);
  const text = await dumpOf(h, c);
  expect(text).toContain("INSERT INTO dense VALUES('z');");
  expect(text).toContain('INSERT INTO keyed VALUES(7);');
  const copy = await CoreHarness.create();
  const d = copy.connect();
  expect(copy.script(d, text)).toBe(null);
  for (const table of ['fruit', 'bare', 'falling', 'dense', 'keyed']) {
    const rows = `SELECT oid, * FROM ${table} ORDER BY oid`;
    expect(copy.rows(d, rows)).toEqual(h.rows(c, rows));
  }
});

it('dumps the content tables of full-text indexes, whatever they and their options are called', async () => {
  const h = await CoreHarness.create();
  const c = h.connect();
  h.ok(
    c,
    'CREATE VIRTUAL TABLE a USING fts5(body, columnsize=0)',
    'CREATE TABLE a_docsize (\u00a0size)',
    'CREATE VIRTUAL TABLE b USING fts5(body, cont=b_content)',
    'CREATE TABLE b_content (body)',
    'INSERT INTO a_docsize VALUES (7)',
    "INSERT INTO b_content VALUES ('indexed')",
    "INSERT INTO b (b) VALUES ('rebuild')",
    "INSERT INTO b_content VALUES ('left out')",
  );
  const copy = await CoreHarness.create();
  const d = copy.connect();
  const splitter = new SqlSplitter();
  const statements = (await dumpOf(h, c)).split('\n').flatMap((line) => splitter.pushLine(line));
  copy.ok(d, ...statements.map(({ text }) => text));
  for (const sql of [
    'SELECT \u00a0size FROM a_docsize',
    'SELECT * FROM b_content',
    "SELECT rowid FROM b('indexed OR left')",
  ])
    expect(copy.rows(d, sql)).toEqual(h.rows(c, sql));
});

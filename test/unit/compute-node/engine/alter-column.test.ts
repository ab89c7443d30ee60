/** Tests libSQL's ALTER TABLE … ALTER COLUMN … TO …, which SQLite lacks and `drizzle-kit push` generates. */
import { describe, expect, it } from 'vitest';
import { alterColumn } from '../../../../compute-node/engine/worker/handle/alter-column.ts';
import { parseColumnChange } from '../../../../compute-node/engine/worker/handle/column-change.ts';
import { PlainDatabase } from '../../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

const SQL_OF_T = "SELECT sql FROM sqlite_schema WHERE name = 't'";

async function withTable(
  ...setup: readonly string[]
): Promise<{ readonly h: CoreHarness; readonly c: number }> {
  const h = await CoreHarness.create();
  const c = h.connect();
  h.ok(c, ...setup);
  return { h, c };
}

describe('ALTER COLUMN', () => {
  it('applies to existing rows and to later writes', async () => {
    const { h, c } = await withTable(
      'CREATE TABLE t (id INTEGER PRIMARY KEY, a)',
      "INSERT INTO t VALUES (1, '90')",
    );
    h.ok(c, 'ALTER TABLE `t` ALTER COLUMN "a" TO "a" integer NOT NULL DEFAULT 90 CHECK (a > 5);');
    h.ok(c, 'INSERT INTO t (id) VALUES (2)', "INSERT INTO t VALUES (3, '7')");
    expect(h.rows(c, 'SELECT * FROM t')).toEqual([
      [1n, 90n],
      [2n, 90n],
      [3n, 7n],
    ]);
    expect(h.errorOf(c, 'INSERT INTO t VALUES (4, NULL)')?.message).toContain(
      'NOT NULL constraint failed: t.a',
    );
    expect(h.errorOf(c, 'INSERT INTO t VALUES (4, 1)')?.message).toContain('CHECK constraint failed');
    expect(h.rows(c, SQL_OF_T)).toEqual([
      ['CREATE TABLE t (id INTEGER PRIMARY KEY, "a" integer NOT NULL DEFAULT 90 CHECK (a > 5))'],
    ]);
    h.ok(c, 'ALTER TABLE t ALTER COLUMN a TO a');
    h.ok(c, 'INSERT INTO t VALUES (4, NULL)');
  });

  it.each(['(24-1)', '(23 -- hours\n)', '0x17', '2_3', '230e-1'])('replaces DEFAULT %s', async (initial) => {
    const { h, c } = await withTable(
      `CREATE TABLE t (id, hours$ INT DEFAULT ${initial})`,
      'INSERT INTO t (id) VALUES (1)',
    );
    h.ok(c, 'ALTER TABLE t ALTER COLUMN hours$ TO hours$ INT DEFAULT 8', 'INSERT INTO t (id) VALUES (2)');
    expect(h.rows(c, 'SELECT hours$ FROM t')).toEqual([[23n], [8n]]);
  });

  it.each([
    ['DEFAULT 5', 5n],
    ['TEXT DEFAULT 5', '5'],
    ['DEFAULT -1.5', -1.5],
    ["DEFAULT 'it''s'", "it's"],
    ['DEFAULT word', 'word'],
    ['DEFAULT (7)', 7n],
    ["COLLATE NOCASE DEFAULT x'00'", new Uint8Array([0])],
    ['', null],
  ])('leaves rows from before the column was added with %s as they are read', async (declaration, value) => {
    const { h, c } = await withTable(
      'CREATE TABLE t (id INTEGER PRIMARY KEY, b INT CHECK (b > 0), CHECK (id < 3 AND b > 0))',
      'INSERT INTO t VALUES (1, 1), (2, 1)',
      'PRAGMA ignore_check_constraints = ON',
      'INSERT INTO t VALUES (3, 0)',
      'PRAGMA ignore_check_constraints = OFF',
      `ALTER TABLE t ADD COLUMN a ${declaration}`,
      'CREATE INDEX i ON t (a)',
      "CREATE TRIGGER u AFTER UPDATE ON t BEGIN SELECT raise(ABORT, 'updated'); END",
      'DELETE FROM t WHERE id = 2',
    );
    h.ok(c, 'ALTER TABLE t ALTER COLUMN a TO a DEFAULT 9');
    expect(h.rows(c, 'SELECT changes()')).toEqual([[1n]]);
    h.ok(c, 'ALTER TABLE t ALTER COLUMN a TO a DEFAULT 10');
    expect(h.rows(c, 'SELECT a FROM t')).toEqual([[value], [value]]);
    expect(h.rows(c, 'SELECT id FROM t INDEXED BY i WHERE a IS ?', value)).toEqual([[1n], [3n]]);
    expect(h.errorOf(c, 'INSERT INTO t (id, b) VALUES (4, 1)')?.message).toContain('CHECK constraint failed');
    expect(h.errorOf(c, 'UPDATE t SET id = 2 WHERE id = 1')?.message).toContain('updated');
    expect(h.rows(c, 'PRAGMA foreign_keys')).toEqual([[1n]]);
  });

  it('adds and removes a foreign key', async () => {
    const { h, c } = await withTable(
      'CREATE TABLE p (id INTEGER PRIMARY KEY)',
      'CREATE TABLE t (a INT, b)',
      'INSERT INTO p VALUES (1)',
      'INSERT INTO t VALUES (1, 1), (NULL, 1)',
    );
    h.ok(c, 'ALTER TABLE t ALTER COLUMN a TO a INT REFERENCES p (id) ON DELETE CASCADE');
    expect(h.rows(c, 'SELECT "table", "from", on_delete FROM pragma_foreign_key_list(\'t\')')).toEqual([
      ['p', 'a', 'CASCADE'],
    ]);
    expect(h.errorOf(c, 'INSERT INTO t VALUES (2, 2)')?.message).toContain('FOREIGN KEY');
    h.ok(c, 'ALTER TABLE t ALTER COLUMN a TO a INT', 'INSERT INTO t VALUES (2, 2)');
  });

  it.each([
    [
      'with a comma and brackets in what is beside it',
      'CREATE TABLE t (a DECIMAL(4, 2) CHECK (a IN (1, 2)), b TEXT, c)',
      'b',
    ],
    ['the last, before a constraint of the table', 'CREATE TABLE t (a, c, b TEXT, UNIQUE (a, c))', 'b'],
    ['the last of a strict table', 'CREATE TABLE t (a ANY, b TEXT) STRICT', 'b'],
    ['behind comments', 'CREATE TABLE t (a, -- the first, a\n /* b, c */ b TEXT /* ) */, c)', 'b'],
    ['with an odd name', 'CREATE TABLE t (a, "v,);" TEXT, c)', '"v,);"'],
    ['with another', 'CREATE TABLE t (a, [";;)),"] TEXT, c)', '[";;)),"]'],
    ['with a name in letters of other kinds', 'CREATE TABLE t (a, größe TEXT, c)', 'größe'],
  ])('finds a column %s', async (_, create, column) => {
    const { h, c } = await withTable(create);
    h.ok(c, `ALTER TABLE t ALTER COLUMN ${column} TO ${column} INT DEFAULT (3)`);
    expect(h.rows(c, SQL_OF_T)).toEqual([[create.replace(`${column} TEXT`, `${column} INT DEFAULT (3)`)]]);
    h.ok(c, 'INSERT INTO t DEFAULT VALUES');
    expect(h.rows(c, `SELECT ${column} FROM t`)).toEqual([[3n]]);
  });

  it.each([
    ['CREATE INDEX i ON t (a)', 'a TEXT COLLATE NOCASE'],
    ['CREATE INDEX i ON t (a, b DESC)', 'a INT'],
    ['CREATE UNIQUE INDEX i ON t (b) WHERE a > 5', 'a INT'],
    ['CREATE INDEX i ON t (a || b)', 'a REAL'],
  ])('keeps %s whole when the column becomes %s', async (index, declaration) => {
    const { h, c } = await withTable('CREATE TABLE t (a TEXT, b)', index);
    for (const [i, a] of ['B', 'a', 'b', 'A', '10', '9'].entries())
      h.ok(c, ['INSERT INTO t VALUES (?, ?)', a, BigInt(i)]);
    h.ok(c, `ALTER TABLE t ALTER COLUMN a TO ${declaration}`);
    expect(h.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });

  it.each([
    ['ALTER TABLE t ALTER COLUMN b TO c TEXT', 'UPDATE cannot also rename column: "b" to "c"'],
    ['ALTER TABLE t ALTER COLUMN x TO x TEXT', 'no such column: "x"'],
    ['ALTER TABLE x ALTER COLUMN b TO b TEXT', 'no such table: x'],
    ['ALTER TABLE other.t ALTER COLUMN b TO b TEXT', 'no such table: other.t'],
    ['ALTER TABLE v ALTER COLUMN b TO b TEXT', 'cannot alter columns of view "v"'],
    ['ALTER TABLE f ALTER COLUMN body TO body TEXT', 'cannot alter columns of virtual table "f"'],
    ['ALTER TABLE f_data ALTER COLUMN id TO id TEXT', 'table f_data may not be altered'],
    ['ALTER TABLE sqlite_sequence ALTER COLUMN seq TO seq TEXT', 'table sqlite_sequence may not be altered'],
    ['ALTER TABLE t ALTER COLUMN b TO b PRIMARY KEY', 'more than one primary key'],
    ['ALTER TABLE t ALTER COLUMN id TO id INT', 'PRIMARY KEY constraint cannot be altered'],
    ['ALTER TABLE t ALTER COLUMN id TO id INT PRIMARY KEY', 'PRIMARY KEY constraint cannot be altered'],
    ['ALTER TABLE t ALTER COLUMN b TO b TEXT UNIQUE', 'UNIQUE constraint cannot be altered'],
    ['ALTER TABLE t ALTER COLUMN u TO u', 'UNIQUE constraint cannot be altered'],
    ['ALTER TABLE t ALTER COLUMN b TO b AS (u)', 'GENERATED constraint cannot be altered'],
    ['ALTER TABLE t ALTER COLUMN g TO g', 'GENERATED constraint cannot be altered'],
    ['ALTER TABLE t ALTER COLUMN b TO b TEXT, d TEXT', 'it is not a single column definition'],
    ['ALTER TABLE t ALTER COLUMN b TO b TEXT) --', 'error in adding'],
    ['ALTER TABLE t ALTER COLUMN b TO b TEXT NOT', 'error in adding'],
    ['ALTER TABLE t ALTER COLUMN b TO b CHECK (missing > 1)', 'no such column: missing'],
    ['ALTER TABLE t ALTER COLUMN b TO b TEXT DEFAULT (u)', 'not constant'],
    ['ALTER TABLE t ALTER COLUMN b TO b COLLATE missing', 'no such collation sequence: missing'],
    ['ALTER TABLE t ALTER COLUMN b TO', 'syntax error'],
    ['ALTER TABLE t ALTER b TO b TEXT', 'syntax error'],
    [
      'ALTER TABLE w ALTER COLUMN k TO k PRIMARY KEY COLLATE NOCASE',
      'the rows of w are stored in the order of k',
    ],
  ])('refuses %s, and leaves all as it was', async (sql, why) => {
    const { h, c } = await withTable(
      'CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, b, u UNIQUE, g AS (u + 1))',
      'CREATE VIEW v AS SELECT b FROM t',
      'CREATE VIRTUAL TABLE f USING fts5(body)',
      'CREATE TABLE w (k PRIMARY KEY) WITHOUT ROWID',
      'INSERT INTO t (b, u) VALUES (1, 2)',
    );
    const all = 'SELECT * FROM sqlite_schema';
    const before = h.rows(c, all);
    for (const isOpen of [false, true]) {
      if (isOpen) h.ok(c, 'BEGIN', 'INSERT INTO t (b, u) VALUES (2, 3)');
      expect(h.errorOf(c, sql)).toMatchObject({
        code: 'SQLITE_ERROR',
        message: expect.stringContaining(why) as string,
      });
      if (isOpen) h.ok(c, 'COMMIT');
      expect(h.rows(c, all)).toEqual(before);
    }
    expect(h.rows(h.connect(), 'SELECT b, u, g FROM t')).toEqual([
      [1n, 2n, 3n],
      [2n, 3n, 4n],
    ]);
    expect(h.errorOf(c, 'DELETE FROM sqlite_schema')?.message).toContain('may not be modified');
  });

  it('is part of its transaction, and of its savepoint', async () => {
    const { h, c } = await withTable('CREATE TABLE t (a)');
    const other = h.connect();
    const alter = (value: number): string => `ALTER TABLE t ALTER COLUMN a TO a DEFAULT ${value}`;
    const insert = 'INSERT INTO t DEFAULT VALUES RETURNING a';
    h.ok(c, 'BEGIN', alter(1));
    expect(h.rows(c, insert)).toEqual([[1n]]);
    expect(h.rows(other, SQL_OF_T)).toEqual([['CREATE TABLE t (a)']]);
    h.ok(c, 'SAVEPOINT s', alter(2));
    expect(h.rows(c, insert)).toEqual([[2n]]);
    h.ok(c, 'ROLLBACK TO s');
    expect(h.rows(c, insert)).toEqual([[1n]]);
    h.ok(c, 'ROLLBACK');
    expect(h.rows(c, insert)).toEqual([[null]]);
    h.ok(c, 'BEGIN', alter(3), 'COMMIT');
    for (const client of [other, c, h.connect()]) expect(h.rows(client, insert)).toEqual([[3n]]);
  });

  it('works in a batch and in a script, between other statements', async () => {
    const { h, c } = await withTable('CREATE TABLE t (a)');
    const results = h.run(
      c,
      'ALTER TABLE t ALTER COLUMN a TO a DEFAULT 1',
      'INSERT INTO t DEFAULT VALUES',
      'ALTER TABLE t ALTER COLUMN a TO a DEFAULT 2 -- the end',
      'INSERT INTO t DEFAULT VALUES',
    );
    expect(results.map(({ error, affectedRows }) => [error, affectedRows])).toEqual([
      [null, 0],
      [null, 1],
      [null, 0],
      [null, 1],
    ]);
    const script = `INSERT INTO t VALUES ('ä');
      -- ALTER it
      /* now; */ ALTER TABLE t ALTER COLUMN a TO a DEFAULT 'ö;' ; INSERT INTO t DEFAULT VALUES;
      alter table main.t alter column A to a DEFAULT 4; INSERT INTO t DEFAULT VALUES`;
    expect(h.script(c, script)).toBe(null);
    expect(h.rows(c, 'SELECT a FROM t')).toEqual([[1n], [2n], ['ä'], ['ö;'], [4n]]);
    expect(h.errorOf(c, 'ALTER TABLE t ALTER COLUMN a TO a; SELECT 1')?.code).toBe('SQL_MANY_STATEMENTS');
  });

  it('alters temporary tables, before those of the volume', async () => {
    const { h, c } = await withTable('CREATE TABLE t (a)', 'CREATE TEMP TABLE t (a)');
    h.ok(
      c,
      'ALTER TABLE t ALTER COLUMN a TO a DEFAULT 1',
      'ALTER TABLE main.t ALTER COLUMN a TO a DEFAULT 2',
    );
    expect(h.rows(c, 'INSERT INTO t DEFAULT VALUES RETURNING a')).toEqual([[1n]]);
    expect(h.rows(c, 'INSERT INTO main.t DEFAULT VALUES RETURNING a')).toEqual([[2n]]);
  });

  it('writes nothing for a client that only reads', async () => {
    const { h } = await withTable('CREATE TABLE t (a)');
    const reader = h.connect(true);
    expect(h.errorOf(reader, 'ALTER TABLE t ALTER COLUMN a TO a DEFAULT 1')?.code).toBe('SQLITE_READONLY');
    expect(h.rows(reader, SQL_OF_T)).toEqual([['CREATE TABLE t (a)']]);
    const c = h.connect();
    h.ok(c, 'BEGIN TRANSACTION READONLY');
    expect(h.errorOf(c, 'ALTER TABLE t ALTER COLUMN a TO a DEFAULT 1')?.code).toBe('SQLITE_READONLY');
  });

  it('is described as a statement that writes', async () => {
    const { h, c } = await withTable('CREATE TABLE t (a)');
    const run = h.start(c, { kind: 'describe', sql: 'ALTER TABLE t ALTER COLUMN a TO a DEFAULT 1' });
    h.finish(run);
    expect(h.output(run).done?.description).toEqual({
      parameters: [],
      columns: [],
      isExplain: false,
      isReadonly: false,
    });
    expect(h.rows(c, SQL_OF_T)).toEqual([['CREATE TABLE t (a)']]);
  });
});

describe('ALTER COLUMN over existing rows', () => {
  const TYPES = ['', 'TEXT', 'INTEGER', 'REAL', 'NUMERIC', 'BLOB', 'VARCHAR(9)'];
  const VALUES = "(7), (2.5), (0.1), ('-12'), ('0.25'), ('tide'), ('7 up'), (x'00'), (NULL)";

  it.each(['', 'WITHOUT ROWID'])(
    'converts between all types as a copy of the table would %s',
    async (option) => {
      const { h, c } = await withTable();
      const create = (name: string, type: string): string =>
        `CREATE TABLE ${name} (id INT PRIMARY KEY, a ${type}, kept AS (typeof(a)) STORED, shown AS (a || '')) ${option}`;
      for (const from of TYPES) {
        for (const to of TYPES) {
          h.ok(
            c,
            'BEGIN',
            create('t', from),
            create('copy', to),
            'CREATE INDEX plain ON t (a, kept)',
            'CREATE INDEX partial ON t (shown) WHERE a > 5',
            `INSERT INTO t SELECT row_number() OVER (), column1 FROM (VALUES ${VALUES})`,
            'INSERT INTO copy SELECT id, a FROM t',
            `ALTER TABLE t ALTER COLUMN a TO a ${to}`,
          );
          const rowsOf = (name: string): unknown => h.rows(c, `SELECT * FROM ${name} ORDER BY id`);
          expect(rowsOf('t'), `${from} to ${to}`).toEqual(rowsOf('copy'));
          expect(h.rows(c, 'PRAGMA integrity_check'), `${from} to ${to}`).toEqual([['ok']]);
          h.ok(c, 'ROLLBACK');
        }
      }
    },
  );

  it('turns infinity into the text that SQLite reads as that number', async () => {
    const { h, c } = await withTable('CREATE TABLE t (a REAL)', 'INSERT INTO t VALUES (1e999)');
    h.ok(c, 'ALTER TABLE t ALTER COLUMN a TO a TEXT');
    expect(h.rows(c, 'SELECT a, CAST(a AS REAL) FROM t')).toEqual([['Inf', Number.POSITIVE_INFINITY]]);
  });

  it.each([
    ['TEXT', "'007'", 'INTEGER', 7n],
    ['TEXT', "'1.10'", 'REAL', 1.1],
    ['TEXT', "'1.0'", 'NUMERIC', 1n],
    ['TEXT', "'1e3'", 'INT', 1000n],
    ['TEXT', "'+4917'", 'INT', 4917n],
    ['TEXT COLLATE RTRIM', "'7 '", 'INT', 7n],
    ['', "'12345678901234567890123'", 'INT', 1.2345678901234568e22],
    ['TEXT', "'9007199254740993'", 'REAL', 9007199254740992],
    ['INT', '9007199254740993', 'REAL', 9007199254740992],
  ])('refuses to change the %s value %s for %s, with advice that works', async (from, written, to, value) => {
    const { h, c } = await withTable(
      `CREATE TABLE t (a ${from})`,
      `INSERT INTO t VALUES ('tide'), (${written})`,
    );
    const before = h.rows(c, 'SELECT a FROM t');
    const alter = `ALTER TABLE t ALTER COLUMN a TO a ${to}`;
    const error = h.errorOf(c, alter);
    expect(error?.message).toContain('rowid = 2: the new type would change its value');
    expect(h.rows(c, 'SELECT a FROM t')).toEqual(before);
    h.ok(c, /UPDATE.*/s.exec(error?.nextStep ?? '')?.[0] ?? '', alter);
    expect(h.rows(c, 'SELECT a FROM t')).toEqual([['tide'], [value]]);
  });

  it.each([
    ["TEXT NOT NULL DEFAULT ''", ''],
    ['TEXT NOT NULL DEFAULT 5', '5'],
    ['NOT NULL DEFAULT -1.5', -1.5],
    ['NOT NULL DEFAULT id', 'id'],
    ['NOT NULL DEFAULT "id"', 'id'],
    ['NOT NULL ON CONFLICT REPLACE DEFAULT true', 1n],
    ['NOT NULL DEFAULT (1 + 2 -- three\n)', 3n],
  ])('refuses NULLs for %j, with advice that gives them the default', async (declaration, value) => {
    const { h, c } = await withTable(
      'CREATE TABLE t (id INTEGER PRIMARY KEY, a)',
      'CREATE INDEX missing ON t (id) WHERE a IS NULL',
      'CREATE INDEX is_missing ON t (a IS NULL)',
      "INSERT INTO t VALUES (1, NULL), (2, 'x')",
    );
    const alter = `ALTER TABLE t ALTER COLUMN a TO a ${declaration}`;
    const error = h.errorOf(c, alter);
    expect(error?.extendedCode).toBe('SQLITE_CONSTRAINT_NOTNULL');
    expect(h.rows(c, 'SELECT a FROM t ORDER BY id')).toEqual([[null], ['x']]);
    h.ok(c, /UPDATE.*/s.exec(error?.nextStep ?? '')?.[0] ?? '', alter);
    expect(h.rows(c, 'SELECT a FROM t ORDER BY id')).toEqual([[value], ['x']]);
    expect(h.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });

  it('recomputes a stored column and its index', async () => {
    const { h, c } = await withTable(
      'CREATE TABLE t (a, g AS (a + 1) STORED)',
      'CREATE INDEX i ON t (g)',
      'INSERT INTO t VALUES (1), (2)',
    );
    h.ok(c, 'ALTER TABLE t ALTER COLUMN g TO g AS (a * 10) STORED');
    expect(h.rows(c, 'SELECT g FROM t')).toEqual([[10n], [20n]]);
    expect(h.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });

  // The second of three rows is the one that breaks the declaration.
  it.each([
    ['(a)', 'NULL', 'a NOT NULL', 'NOTNULL', 't with rowid = 2'],
    ['(a)', 'NULL', 'a NOT NULL ON CONFLICT IGNORE', 'NOTNULL', 't with rowid = 2'],
    ['(a)', 'NULL', 'a NOT NULL ON CONFLICT ROLLBACK DEFAULT NULL', 'NOTNULL', 't with rowid = 2'],
    ['(a, rowid)', 'NULL', 'a NOT NULL', 'NOTNULL', 't with _rowid_ = 2'],
    ['(a, g AS (a + 1))', 'NULL', 'g AS (a + 1) NOT NULL', 'NOTNULL', 't with rowid = 2'],
    ['(a)', '0', 'a CHECK (a > 0)', 'CHECK', 't with rowid = 2'],
    ['(a)', '0', 'a CONSTRAINT c CHECK (a < 9) CHECK (t.a > 0 -- positive\n)', 'CHECK', 't with rowid = 2'],
    ['(a TEXT, CHECK (a-0 < 20 AND a < 5))', '10', 'a INT', 'CHECK', 't with rowid = 2'],
    ['(a TEXT) STRICT', "'two'", 'a INT', 'DATATYPE', 't with rowid = 2'],
    ['(a ANY) STRICT', '2.5', 'a INT', 'DATATYPE', 't with rowid = 2'],
    [
      '(a UNIQUE ON CONFLICT REPLACE)',
      "'1'",
      'a INT UNIQUE ON CONFLICT REPLACE',
      'UNIQUE',
      't with rowid = 2',
    ],
    ['(a TEXT UNIQUE)', "'1 '", 'a TEXT UNIQUE COLLATE RTRIM', 'UNIQUE', 't with rowid = '],
    ['(a)', '2', 'a REFERENCES p (id)', 'FOREIGNKEY', 't with rowid = 2'],
    ['(a)', '2', 'a REFERENCES p DEFERRABLE INITIALLY DEFERRED', 'FOREIGNKEY', 't with rowid = 2'],
    ['(a)', '2', 'a REFERENCES absent', 'FOREIGNKEY', 't with rowid = 1'],
    [
      '(a PRIMARY KEY, b AS (a)) WITHOUT ROWID',
      '2',
      'a PRIMARY KEY REFERENCES p',
      'FOREIGNKEY',
      't with a = 2',
    ],
    ['(a PRIMARY KEY, b DEFAULT 1) WITHOUT ROWID', '2', 'b CHECK (a <> 2)', 'CHECK', 't with a = 2'],
    [
      '(a, k DEFAULT 0, b, PRIMARY KEY (k, a)) WITHOUT ROWID',
      '2',
      'b NOT NULL',
      'NOTNULL',
      't with k = 0 and a = 1',
    ],
  ])('refuses %s with %s as %j and names the row', async (columns, value, declaration, constraint, row) => {
    const { h, c } = await withTable(
      'CREATE TABLE p (id INTEGER PRIMARY KEY)',
      'INSERT INTO p VALUES (1), (3)',
      `CREATE TABLE t ${columns}`,
      `INSERT INTO t (a) VALUES (1), (${value}), (3)`,
    );
    const state = (): unknown => [h.rows(c, SQL_OF_T), h.rows(c, 'SELECT * FROM t')];
    const before = state();
    for (const isOpen of [false, true]) {
      if (isOpen) h.ok(c, 'BEGIN');
      expect(h.errorOf(c, `ALTER TABLE t ALTER COLUMN ${declaration[0]} TO ${declaration}`)).toMatchObject({
        code: 'SQLITE_CONSTRAINT',
        extendedCode: `SQLITE_CONSTRAINT_${constraint}`,
        message: expect.stringContaining(`the row of ${row}`) as string,
      });
      if (isOpen) h.ok(c, 'COMMIT');
      expect(state()).toEqual(before);
    }
    expect(h.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
    expect(h.rows(c, 'SELECT * FROM pragma_foreign_keys, pragma_ignore_check_constraints')).toEqual([
      [1n, 0n],
    ]);
  });

  it('refuses a change to a parent key that would orphan a row, unless foreign keys are off', async () => {
    const { h, c } = await withTable(
      'CREATE TABLE t (a TEXT COLLATE NOCASE UNIQUE)',
      'CREATE TABLE child (id INTEGER PRIMARY KEY, a REFERENCES t (a) ON UPDATE SET NULL)',
      "INSERT INTO t VALUES ('tide')",
      "INSERT INTO child VALUES (4, 'TIDE')",
    );
    const alter = 'ALTER TABLE t ALTER COLUMN a TO a TEXT UNIQUE';
    expect(h.errorOf(c, alter)?.message).toContain('the row of child with id = 4');
    h.ok(c, 'PRAGMA foreign_keys = OFF', alter);
  });

  it("leaves SQLite's own SET NOT NULL to refuse NULLs", async () => {
    const { h, c } = await withTable('CREATE TABLE t (a)', 'INSERT INTO t VALUES (NULL)');
    expect(h.errorOf(c, 'ALTER TABLE t ALTER COLUMN a SET NOT NULL')?.code).toBe('SQLITE_CONSTRAINT');
  });

  it('adds constraints to a table larger than a transaction, and undoes a conversion that is too large', async () => {
    const h = await CoreHarness.create({ limits: { maxTransactionBytes: 20 * 4096 } });
    const c = h.connect();
    h.ok(c, 'CREATE TABLE t (a INT, pad)', 'CREATE INDEX i ON t (a)');
    for (let i = 1; i <= 60; i += 1) h.ok(c, `INSERT INTO t VALUES (${i}, zeroblob(3000))`);
    h.ok(c, 'ALTER TABLE t ALTER COLUMN a TO a INT NOT NULL CHECK (a > 0)');
    expect(h.errorOf(c, 'ALTER TABLE t ALTER COLUMN a TO a TEXT')?.code).toBe('SQLITE_FULL');
    expect(h.rows(c, 'SELECT DISTINCT typeof(a) FROM t')).toEqual([['integer']]);
    expect(h.errorOf(c, 'INSERT INTO t VALUES (0, 0)')?.message).toContain('CHECK');
    expect(h.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });
});

it.each([
  ['a INT UNIQUE', '(1), (2)', 'a TEXT UNIQUE', ''],
  ['a ANY', "(2.0), ('3')", 'a INT', 'STRICT'],
])('a repeated ALTER COLUMN repairs %s with %s that was declared %s', async (from, values, to, option) => {
  const lib = await SqliteLibrary.load();
  const db = PlainDatabase.open(lib, ':memory:');
  db.execute(`CREATE TABLE t (${from}) ${option}; INSERT INTO t VALUES ${values}; PRAGMA writable_schema = ON;
    UPDATE sqlite_schema SET sql = replace(sql, '${from}', '${to}'); PRAGMA writable_schema = RESET; REINDEX t`);
  expect(db.query('PRAGMA integrity_check')).not.toEqual([['ok']]);
  const editor = {
    database: db.pointer,
    isAutocommit: false,
    execute: db.execute.bind(db),
    queryRows: db.query.bind(db),
    rollback: () => db.execute('ROLLBACK'),
  };
  alterColumn(lib, editor, parseColumnChange(`ALTER TABLE t ALTER COLUMN a TO ${to}`)!);
  expect(db.query('PRAGMA integrity_check')).toEqual([['ok']]);
});

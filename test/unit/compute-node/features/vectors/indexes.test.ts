/** Vector indexes in the schema: creating them, changing their tables, and transactions. */
import Database from 'libsql';
import { beforeEach, describe, expect, it } from 'vitest';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';

const SCHEMA = `
  CREATE TABLE t (id INTEGER PRIMARY KEY, v F32_BLOB(2), wide F64_BLOB(2), plain BLOB, empty F32_BLOB(0));
  CREATE TABLE pairs (a, b, v FLOAT32(2), PRIMARY KEY (a, b)) WITHOUT ROWID;
  INSERT INTO t (id, v) VALUES (1, vector('[1,0]')), (2, vector('[1,1]')), (3, vector('[0,1]')), (4, NULL);
  CREATE INDEX near ON t (libsql_vector_idx(v));
  CREATE INDEX near_wide ON t (libsql_vector_idx(wide));`;

let h: CoreHarness;
let c: number;
beforeEach(async () => {
  h = await CoreHarness.create();
  c = h.connect();
  expect(h.script(c, SCHEMA)).toBeNull();
});

const nearest = (index = 'near', connection = c): unknown[] =>
  h.rows(connection, "SELECT id FROM vector_top_k(?, '[0,1]', 9)", index).flat();
const definition = (name: string): unknown =>
  h.rows(c, 'SELECT sql FROM sqlite_schema WHERE name = ?', name)[0]?.[0];

describe("a dump with libSQL's graphs", () => {
  const libsql = new Database(':memory:');
  libsql.exec(`CREATE TABLE film (id INTEGER PRIMARY KEY, v F32_BLOB(2));
    CREATE TABLE tag (k TEXT PRIMARY KEY, v F32_BLOB(2)) WITHOUT ROWID;
    CREATE INDEX film_near ON film (libsql_vector_idx(v));
    CREATE INDEX tag_near ON tag (libsql_vector_idx(v));
    INSERT INTO film VALUES (1, vector('[1,0]')), (2, vector('[0,1]'));
    INSERT INTO tag VALUES ('é;', vector('[1,0]'))`);
  const all = (sql: string) => libsql.prepare(sql).raw().all() as string[][];
  const definitions = (rest: string) =>
    all(`SELECT sql FROM sqlite_schema WHERE sql NOT NULL ${rest}`).flat();
  const rows = all("SELECT name FROM sqlite_schema WHERE type = 'table'").flatMap(([table]) => {
    const values = all(`SELECT 'quote(' || name || ')' FROM pragma_table_info('${table}')`);
    return all(`SELECT ${values} FROM ${table}`).map((row) => `INSERT INTO "${table}" VALUES (${row})`);
  });
  const tables = definitions("AND type = 'table'");
  const names = () =>
    h.rows(c, "SELECT name FROM sqlite_schema WHERE name GLOB '*_[ns][eh]a*' ORDER BY 1").flat();

  it.each([
    ['the indexes last', [...tables, ...rows, ...definitions("AND type = 'index'")]],
    ['the indexes by name', [...tables, ...rows, ...definitions("AND type = 'index' ORDER BY name")]],
    ['the rows last', [...definitions(''), ...rows]],
    ['the graphs after their indexes', [...definitions("ORDER BY name LIKE '%shadow%', rowid"), ...rows]],
  ])('leaves no graph with %s', (_, statements) => {
    const loads = [
      () => expect(h.script(c, `BEGIN; ${statements.join(';\n')}; COMMIT`)).toBeNull(),
      () => h.ok(c, ...statements),
    ];
    for (const load of loads) {
      load();
      expect(names()).toEqual(['film_near', 'tag_near']);
      expect([nearest('film_near'), nearest('tag_near')]).toEqual([[2n, 1n], ['é;']]);
      h.ok(c, 'DROP TABLE film', 'DROP TABLE tag');
    }
  });

  it('keeps the graph if the index cannot be created', () => {
    h.ok(c, ...tables, ...rows, "UPDATE film SET v = vector('[1]')");
    const before = names();
    expect(h.script(c, 'CREATE INDEX film_near ON film (libsql_vector_idx(v))')).not.toBeNull();
    expect(names()).toEqual(before);
  });

  it("is not confused with a user's table that has a graph's name", () => {
    expect(h.script(c, 'INSERT INTO far_shadow VALUES (1)')?.message).toBe('no such table: far_shadow');
    expect(h.script(c, 'SELECT * FROM near_shadow')?.message).toBe('no such table: near_shadow');
    h.ok(c, 'CREATE TABLE near_shadow (note)', 'INSERT INTO near_shadow VALUES (1)', 'DROP INDEX near');
    h.ok(c, 'CREATE INDEX near ON t (libsql_vector_idx(v))');
    expect(h.rows(c, 'SELECT * FROM near_shadow')).toEqual([[1n]]);
  });
});

describe('a vector index', () => {
  it('refuses what libSQL refuses, with its words', () => {
    const libsql = new Database(':memory:');
    libsql.exec(SCHEMA);
    const keys = [
      '(plain)',
      '(empty)',
      '(v), id',
      '(vector(v))',
      '(v, 1)',
      "(v, 'a=b')",
      "(v, 'metric=dot')",
      '(v) COLLATE NOCASE',
      '(missing)',
    ];
    const searches = [
      "'near', '[1]', 1",
      "'near', vector64('[1,2]'), 1",
      "'near_wide', vector('[1,2]'), 1",
      "'near', NULL, 1",
      "1, '[1,2]', 1",
      "'near', '[1,2]'",
    ];
    for (const sql of [
      ...keys.map((key) => `CREATE INDEX other ON t (libsql_vector_idx${key})`),
      'CREATE INDEX other ON pairs (libsql_vector_idx(v))',
      "INSERT INTO t (v) VALUES (vector('[1,2,3]'))",
      "INSERT INTO t (v) VALUES (vector64('[1,2]'))",
      "INSERT INTO t (wide) VALUES (vector('[1,2]'))",
      "UPDATE t SET v = vector('[1]')",
      ...searches.map((list) => `SELECT * FROM vector_top_k(${list})`),
    ]) {
      let expected = 'an error';
      try {
        libsql.exec(sql);
      } catch (error) {
        expected = (error as Error).message;
      }
      expect.soft(h.errorOf(c, sql)?.message, sql).toContain(expected);
    }
    expect(nearest()).toEqual([3n, 2n, 1n]);
  });

  it.each([
    ['CREATE UNIQUE INDEX other ON t (libsql_vector_idx(v))', 'cannot be UNIQUE'],
    ["CREATE INDEX other ON t (libsql_vector_idx(v, 'dims=3'))", 'differ from the type of column v'],
    ['CREATE INDEX other ON t (libsql_vector_idx())', 'must be a column'],
    ['CREATE INDEX near ON t (libsql_vector_idx(v))', 'already exists'],
    ['INSERT INTO t (v) VALUES (7)', 'unexpected value type: got INTEGER'],
    ["SELECT * FROM vector_top_k('t', '[1,2]', 1)", 'index not found'],
    ["SELECT * FROM vector_top_k('near', '[1,2]', -1)", 'must be a non-negative integer'],
    ["SELECT * FROM vector_top_k('near', '[1,2]', 1.5)", 'must be an integer'],
    ['ALTER TABLE t ALTER COLUMN v TO v F32_BLOB(3)', 'has the vector index near'],
    ['ALTER TABLE t DROP COLUMN v', 'error in index near'],
  ])('refuses %s', (sql, message) => {
    expect(h.errorOf(c, sql)?.message).toContain(message);
    expect(nearest()).toEqual([3n, 2n, 1n]);
    expect(definition('t')).toContain('v F32_BLOB(2)');
  });

  it('records the shape of its column, in a statement that can run again', () => {
    const sql = "CREATE INDEX near_wide ON t (libsql_vector_idx(wide, 'dims=2', 'elements=float64'))";
    expect(definition('near_wide')).toBe(sql);
    h.ok(
      c,
      'DROP INDEX near_wide',
      sql,
      'CREATE INDEX IF NOT EXISTS near_wide ON t (libsql_vector_idx(plain))',
    );
    expect(definition('near_wide')).toBe(sql);
  });

  it('accepts quoted names, comments and the options that tune libSQL', () => {
    const script = `CREATE TABLE "a (b" ("c"")" float32 ( 2 ), rowid);
      INSERT INTO "a (b" VALUES ('[5,5]', 'x'), ('[0,2]', 'y');
      /* ( */ create index if not exists main.[x.y] on \`a (b\` (LIBSQL_VECTOR_IDX /* ) */ ("c"")",
        'metric=L2', 'type=diskann', 'compress_neighbors=float8', 'max_neighbors=20', 'alpha=1.2') DESC) -- end
      ; SELECT 1`;
    expect(h.script(c, script)).toBeNull();
    expect(nearest('X.Y')).toEqual([2n, 1n]);
    expect(nearest('main.x.y')).toEqual([2n, 1n]);
  });

  it('is not created over rows of another shape', () => {
    h.ok(c, 'DROP INDEX near', "INSERT INTO t (v) VALUES (vector('[1]'))");
    expect(h.errorOf(c, 'CREATE INDEX near ON t (libsql_vector_idx(v))')?.message).toContain(
      'dimensions are different: 1 != 2',
    );
    expect(definition('near')).toBeUndefined();
  });

  it('takes the shape that the column has once the statement holds the writer lock', () => {
    const other = h.connect();
    h.ok(other, 'BEGIN IMMEDIATE', 'DROP TABLE t', 'CREATE TABLE t (v F32_BLOB(5))');
    const waiting = h.startSteps(c, 'CREATE INDEX late ON t (libsql_vector_idx(v))');
    h.turn();
    h.ok(other, 'COMMIT');
    h.finish(waiting);
    expect(definition('late')).toContain("'dims=5'");
  });

  it('follows ALTER TABLE, VACUUM and REINDEX', () => {
    h.ok(
      c,
      'ALTER TABLE t RENAME COLUMN v TO "the vector"',
      'ALTER TABLE t RENAME TO items',
      'ALTER TABLE items DROP COLUMN plain',
      `ALTER TABLE items ADD COLUMN note CHECK (vector_extract(ifnull("the vector", '[]')) <> '[9,9]')`,
      `ALTER TABLE items ALTER COLUMN "the vector" TO "the vector" FLOAT32(2) DEFAULT (vector('[-1,-1]'))`,
      'INSERT INTO items (id) VALUES (5)',
      'VACUUM',
      'REINDEX',
    );
    expect(nearest()).toEqual([3n, 2n, 1n, 5n]);
    expect(h.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });

  it.each(['id = 1 OR t.id = 3', 'likely(t.id <> 2) AND TRUE', 'id % 2 AND id IS NOT NULL -- odd'])(
    'can be partial: WHERE %s',
    (condition) => {
      h.ok(c, `CREATE INDEX some ON t (libsql_vector_idx(v)) WHERE ${condition}`);
      expect(nearest('some')).toEqual([3n, 1n]);
    },
  );

  it('returns the key of a WITHOUT ROWID table, whatever its type', () => {
    h.ok(
      c,
      'CREATE TABLE named (name COLLATE NOCASE, v F32_BLOB(2), PRIMARY KEY (name COLLATE BINARY)) WITHOUT ROWID',
      'CREATE INDEX by_name ON named (libsql_vector_idx(v))',
      "INSERT INTO named VALUES ('a', '[0,1]'), ('A', '[1,9]'), ('', '[2,9]'), (x'07', '[3,9]'), (1.5, '[4,9]')",
    );
    expect(nearest('by_name')).toEqual(['a', 'A', '', Uint8Array.of(7), 1.5]);
  });

  it('works on temporary tables and generated columns, and in views, triggers and writes', () => {
    h.ok(
      c,
      'CREATE TEMP TABLE copy (source, v F32_BLOB(2) AS (vector(source)))',
      'CREATE INDEX near_copy ON copy (libsql_vector_idx(v))',
      "CREATE VIEW best AS SELECT id FROM vector_top_k('near', '[0,1]', 1)",
      "INSERT INTO copy SELECT t.v FROM vector_top_k('near', '[1,0]', 2) AS n JOIN t ON t.rowid = n.rowid",
      'PRAGMA trusted_schema = OFF',
      'CREATE TRIGGER replace_best AFTER INSERT ON pairs BEGIN DELETE FROM t WHERE id IN best; END',
      'INSERT INTO pairs VALUES (1, 1, NULL)',
    );
    expect(nearest('near_copy')).toEqual([2n, 1n]);
    expect(nearest()).toEqual([2n, 1n]);
  });

  it('shows each transaction its own snapshot and its own writes', () => {
    const [reader, writer] = [h.connect(), h.connect()];
    h.ok(reader, 'BEGIN');
    expect(nearest('near', reader)).toEqual([3n, 2n, 1n]);
    h.ok(
      writer,
      'BEGIN',
      'DELETE FROM t WHERE id = 3',
      'SAVEPOINT s',
      "UPDATE t SET v = '[0,7]' WHERE id = 4",
    );
    expect(nearest('near', writer)).toEqual([4n, 2n, 1n]);
    h.ok(writer, 'ROLLBACK TO s', 'COMMIT');
    expect(nearest('near', writer)).toEqual([2n, 1n]);
    expect(nearest('near', reader)).toEqual([3n, 2n, 1n]);
  });

  it('is searched inside a concurrent transaction, which fails if its result has changed', () => {
    const other = h.connect();
    const commitBeside = (write: string): string | undefined => {
      h.ok(c, 'BEGIN CONCURRENT', "INSERT OR REPLACE INTO t (id, v) VALUES (5, '[1,9]')");
      expect(nearest()).toEqual([3n, 5n, 2n, 1n]);
      h.ok(other, write);
      return h.errorOf(c, 'COMMIT')?.code;
    };
    expect(commitBeside('INSERT INTO pairs VALUES (1, 1, NULL)')).toBeUndefined();
    expect(commitBeside('DELETE FROM t WHERE id = 3')).toBe('SQLITE_BUSY');
  });

  it('needs the role schema to be created', () => {
    expect(
      h.errorOf(h.connect(false, 'write'), 'CREATE INDEX other ON t (libsql_vector_idx(v))'),
    ).toMatchObject({ code: 'SQLITE_AUTH' });
  });

  it('works on a renewed heap', async () => {
    expect(nearest()).toEqual([3n, 2n, 1n]);
    expect(h.core.replaceLibrary(await SqliteLibrary.load())).toBe(true);
    h.ok(c, "INSERT INTO t (id, v) VALUES (5, vector('[1,3]'))");
    expect(nearest()).toEqual([3n, 5n, 2n, 1n]);
  });
});

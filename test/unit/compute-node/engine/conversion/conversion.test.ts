/** A volume that one build of SQLite has written, and that the other reads and converts. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { stampOf } from '../../../../../compute-node/engine/database-file/sqlite-stamp.ts';
import { NEWEST_SQLITE, PREVIOUS_SQLITE } from '../../../../../compute-node/engine/wasm/sqlite-builds.ts';
import { insertCode } from '../../../../../compute-node/engine/wasm/insert-code.ts';
import { verifyStructs } from '../../../../../compute-node/engine/worker/stamps/verify-structs.ts';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import type { EngineLimits } from '../../../../../compute-node/engine/api.ts';
import { toPageNumber } from '../../../../../src/log/lsn.ts';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';
import { MemoryVolume } from '../../../../support/engine/memory-volume.ts';
import { computedSchema } from '../../../../support/sqlite/computed-schemas.ts';

const previous = await SqliteLibrary.load(PREVIOUS_SQLITE);
const newest = await SqliteLibrary.load(NEWEST_SQLITE);

async function open(lib: SqliteLibrary, volume: MemoryVolume, limits: Partial<EngineLimits> = {}) {
  const harness = await CoreHarness.create({ lib, volume, limits });
  const connection = harness.connect();
  return {
    harness,
    connection,
    rows: (sql: string, ...args: Parameters<CoreHarness['rows']>[2][]) =>
      harness.rows(connection, sql, ...args),
    ok: (...statements: string[]) => harness.ok(connection, ...statements),
    errorOf: (sql: string) => harness.errorOf(connection, sql),
    problems: () =>
      harness.messages.flatMap((sent) => (sent.kind === 'converted' ? sent.report.problems : [])),
    [Symbol.dispose]: () => void harness.core.abandon(),
  };
}
type Opened = Awaited<ReturnType<typeof open>>;

async function writtenBy(lib: SqliteLibrary, ...statements: string[]): Promise<MemoryVolume> {
  const volume = new MemoryVolume();
  using db = await open(lib, volume);
  db.ok(...statements);
  return volume;
}

async function stampOfVolume(volume: MemoryVolume): Promise<number> {
  const [first] = await volume.readPages(volume.vdl, [toPageNumber(1)]);
  return stampOf(first?.data ?? new Uint8Array());
}

function expectIndexesAgree(db: Opened, searched: readonly string[]): void {
  for (const key of searched) {
    const column = key.replace(/.* AND /, '');
    for (const [value = null] of db.rows(`SELECT DISTINCT ${column} FROM t NOT INDEXED`)) {
      const ids = (from: string): unknown[] =>
        db.rows(`SELECT id FROM ${from} WHERE ${key} IS ?1`, value).sort();
      expect(ids('t'), `${key} IS ${value}`).toEqual(ids('t NOT INDEXED'));
    }
  }
}

const INFINITE = [
  'CREATE TABLE t (id INTEGER PRIMARY KEY, x TEXT)',
  "INSERT INTO t VALUES (1, 'inf'), (2, '5')",
  'CREATE INDEX by_number ON t (CAST(x AS REAL))',
];
const BY_NUMBER = 'SELECT id FROM t WHERE CAST(x AS REAL) = 9e999';

it.each([previous, newest])('has patches and offsets that fit SQLite $version', (lib) => {
  expect(() => verifyStructs(lib)).not.toThrow();
});

it('refuses a patch that does not fit', () => {
  expect(() => insertCode(Buffer.alloc(64), { after: '01', before: '02', code: [1] })).toThrow(
    /does not fit/,
  );
});

it.each([
  ['3.54.1 to 3.55', previous, newest],
  ['3.55 to 3.54.1', newest, previous],
])('keeps generated schemas right from %s', async (_, from, to) => {
  // SQLite 3.54.1 cannot read a negative zero from a numeric column.
  const added = to === previous ? "iif(d = 0 AND typeof(d) <> 'text', 0, quote(d))" : 'd';
  const STORED = `SELECT id, x, y, ${added} FROM t NOT INDEXED ORDER BY id`;
  const property = fc.asyncProperty(computedSchema, async ({ statements, searched }) => {
    const volume = new MemoryVolume();
    using writer = await open(from, volume);
    writer.ok(...statements);
    const before = writer.rows(STORED);
    const commits = volume.mtrs.length;

    using db = await open(to, volume);
    expect(db.rows(STORED)).toEqual(before);
    expectIndexesAgree(db, searched);
    expect(volume.mtrs.length).toBe(commits);

    db.ok('BEGIN IMMEDIATE', 'ROLLBACK');
    expect(volume.mtrs.length).toBeLessThanOrEqual(commits + 1);
    expect(db.rows(STORED)).toEqual(before);
    expect(db.rows('PRAGMA integrity_check')).toEqual([['ok']]);
    expectIndexesAgree(db, searched);

    db.ok('UPDATE t SET note = 1');
    expect(db.rows('PRAGMA integrity_check')).toEqual([['ok']]);
    db.ok("UPDATE t SET x = x || '1', y = y + 1, d = 2", 'DELETE FROM t WHERE id >= 0');
    expect(db.rows('PRAGMA integrity_check')).toEqual([['ok']]);
    expect(db.problems()).toEqual([]);
    expect(await stampOfVolume(volume)).toBe(to.version);
  });
  await fc.assert(property, { numRuns: 40 });
});

it('takes no stamp for true that release 0.10.0 has imported and written under', async () => {
  const volume = await writtenBy(previous, ...INFINITE);
  const page = toPageNumber(1);
  const [first] = await volume.readPages(volume.vdl, [page]);
  const body = Buffer.from(first!.data);
  body.writeUint32BE(NEWEST_SQLITE, 84);
  await volume.whenDurable(volume.submit({ changes: [{ kind: 'image', page, body }] }).cpl);
  using db = await open(newest, volume);
  expect(db.rows(BY_NUMBER)).toEqual([[1n]]);
  db.ok('DELETE FROM t WHERE id = 1');
  expect(db.rows('PRAGMA integrity_check')).toEqual([['ok']]);
  expect(await stampOfVolume(volume)).toBe(NEWEST_SQLITE);
});

describe('before the conversion', () => {
  it('uses no computed index, not even for a shortcut, and shows each as it is defined', async () => {
    const volume = await writtenBy(
      previous,
      'CREATE TABLE t (id INTEGER PRIMARY KEY, x TEXT, v AS (CAST(x AS REAL)) UNIQUE)',
      "INSERT INTO t VALUES (1, 'inf')",
    );
    using db = await open(newest, volume);
    expect(db.rows('SELECT id FROM t WHERE v = 9e999')).toEqual([[1n]]);
    expect(db.rows('SELECT 9e999 IN (SELECT v FROM t)')).toEqual([[1n]]);
    expect(db.rows(`SELECT "unique", partial FROM pragma_index_list('t')`)).toEqual([[1n, 0n]]);
    expect(db.harness.messages.filter(({ kind }) => kind === 'conversion-wanted')).toHaveLength(1);
  });

  it('refuses a query that names a computed index, but not a write that needs one', async () => {
    using db = await open(
      newest,
      await writtenBy(previous, ...INFINITE, 'CREATE UNIQUE INDEX u ON t (lower(x))'),
    );
    expect(db.errorOf(BY_NUMBER.replace('t WHERE', 't INDEXED BY by_number WHERE'))?.code).toBe(
      'SQLITE_ERROR',
    );
    db.ok("INSERT INTO t VALUES (3, 'INF') ON CONFLICT (lower(x)) DO UPDATE SET id = 7");
    expect(db.rows(BY_NUMBER.replace('t WHERE', 't INDEXED BY by_number WHERE'))).toEqual([[7n]]);
  });

  it('keeps the old state for a transaction that has begun to read it', async () => {
    using db = await open(newest, await writtenBy(previous, ...INFINITE));
    db.ok('BEGIN', 'SELECT count(*) FROM t');
    db.harness.ok(db.harness.connect(), "INSERT INTO t VALUES (3, 'inf')");
    expect(db.rows(BY_NUMBER)).toEqual([[1n]]);
    db.ok('COMMIT');
    expect(db.rows(BY_NUMBER)).toEqual([[1n], [3n]]);
    expect(String(db.rows(`EXPLAIN QUERY PLAN ${BY_NUMBER}`))).toContain('by_number');
  });

  it('searches a vector index', async () => {
    const volume = await writtenBy(
      previous,
      'CREATE TABLE t (id INTEGER PRIMARY KEY, e F32_BLOB(2))',
      "INSERT INTO t VALUES (1, vector('[1,0]')), (2, vector('[0,1]'))",
      'CREATE INDEX near ON t (libsql_vector_idx(e))',
    );
    using db = await open(newest, volume);
    expect(db.rows("SELECT id FROM vector_top_k('near', vector('[0,2]'), 1)")).toEqual([[2n]]);
  });
});

describe('the conversion', () => {
  it('reads no table and makes no commit if nothing is computed', async () => {
    const volume = await writtenBy(
      previous,
      "CREATE TABLE t (a TEXT UNIQUE DEFAULT 'x' CHECK (a <> ''), b AS (a + 0))",
      "INSERT INTO t SELECT printf('%.900c', 'a') || value FROM generate_series(1, 200)",
      'CREATE TABLE other (a)',
    );
    const commits = volume.mtrs.length;
    using db = await open(newest, volume);
    db.ok('INSERT INTO other VALUES (1)');
    expect(volume.mtrs.length).toBe(commits + 1);
    expect(db.harness.core.statistics.cacheMisses).toBeLessThanOrEqual(2);
    expect(await stampOfVolume(volume)).toBe(NEWEST_SQLITE);
  });

  it.each([
    ['DELETE FROM t WHERE id = 1'],
    ['PRAGMA user_version = 3'],
    ['VACUUM'],
    ['CREATE TABLE u (a)'],
    ['BEGIN CONCURRENT', 'DELETE FROM t WHERE id = 1', 'COMMIT'],
    ['BEGIN', 'DELETE FROM t WHERE id = 1', 'COMMIT'],
  ])('precedes %s', async (...statements) => {
    const volume = await writtenBy(previous, ...INFINITE);
    using db = await open(newest, volume);
    for (const sql of statements) db.ok(sql);
    expect(db.rows('PRAGMA integrity_check')).toEqual([['ok']]);
    expect(await stampOfVolume(volume)).toBe(NEWEST_SQLITE);
  });

  it('fires no trigger, counts no change, and ignores the limits of clients', async () => {
    const volume = await writtenBy(
      previous,
      'CREATE TABLE t (a)',
      "INSERT INTO t SELECT printf('%.900c', 'a') FROM generate_series(1, 200)",
      'ALTER TABLE t ADD COLUMN d TEXT DEFAULT 0.00',
      "CREATE TRIGGER never AFTER UPDATE ON t BEGIN SELECT raise(ABORT, 'fired'); END",
    );
    using db = await open(newest, volume, { maxTransactionBytes: 16_384, statementTimeoutMs: 1 });
    db.harness.configure({ maxBytes: 4_096 });
    db.ok('BEGIN IMMEDIATE', 'COMMIT');
    expect(db.rows('SELECT DISTINCT d, total_changes() FROM t')).toEqual([['0.00', 0n]]);
    expect(db.problems()).toEqual([]);
    expect(await stampOfVolume(volume)).toBe(NEWEST_SQLITE);
  });

  it('leaves the old state if storage fails at any of its reads', async () => {
    const volume = await writtenBy(
      previous,
      ...INFINITE,
      "INSERT INTO t (x) SELECT printf('%.900c', 'a') FROM generate_series(1, 60)",
      'ALTER TABLE t ADD COLUMN d TEXT DEFAULT 0.00',
    );
    const commits = volume.mtrs.length;
    let failures = 0;
    for (; volume.mtrs.length === commits; failures += 1) {
      using db = await open(newest, volume);
      let reads = 0;
      db.harness.onFetch = () => {
        if (reads++ === failures) db.harness.pageError = { code: 'GONE', message: 'gone' };
      };
      const isConverted = db.errorOf('BEGIN IMMEDIATE') === null;
      db.harness.pageError = null;
      db.harness.onFetch = () => {};
      expect(volume.mtrs.length).toBe(commits + Number(isConverted));
      expect(db.rows(`${BY_NUMBER} AND d = '0.00'`)).toEqual([[1n]]);
    }
    expect(failures).toBeGreaterThan(2);
  });

  it.each([
    [
      'a unique index',
      [
        'CREATE TABLE t (id INTEGER PRIMARY KEY, x TEXT)',
        "CREATE UNIQUE INDEX u ON t (date(x, 'auto')) WHERE id > 0",
      ],
      /index u of table t is no longer UNIQUE/,
    ],
    [
      'the UNIQUE of a column',
      [
        "CREATE TABLE t (id UNIQUE, x TEXT, v AS (date(x, 'auto')) NOT NULL UNIQUE ON CONFLICT REPLACE, UNIQUE (x, id))",
      ],
      /table t has lost a UNIQUE constraint .* t_v_was_unique/,
    ],
    [
      'the UNIQUE of a table',
      [
        "CREATE TABLE t (id, x TEXT, s AS (date(x, 'auto')) STORED, UNIQUE (s DESC), PRIMARY KEY (id), UNIQUE (x)) WITHOUT ROWID",
      ],
      /t_s_was_unique/,
    ],
    [
      'two UNIQUEs on one column, whose new name is taken',
      [
        "CREATE TABLE t (id, x TEXT, v AS (date(x, 'auto')), w AS (x || v), UNIQUE (v), UNIQUE (w), UNIQUE (v COLLATE NOCASE), UNIQUE (id))",
        'CREATE TABLE t_v_was_unique (a)',
      ],
      /t_v_was_unique_ and t_v_was_unique__/,
    ],
    [
      'an index whose key now fails',
      ['CREATE TABLE t (id, x TEXT)', "CREATE INDEX f ON t (json_array_insert('[1]', '$', x))"],
      /index f of table t was dropped.*CREATE INDEX f/,
    ],
    [
      'a CHECK',
      ["CREATE TABLE t (id, x TEXT CHECK (date(x, 'auto') = x))", 'CREATE INDEX i ON t (lower(x))'],
      /CHECK constraint failed in t/,
    ],
  ])('keeps every row, and names %s that no longer holds', async (what, schema, problem) => {
    const rows = "INSERT INTO t (id, x) VALUES (1, '2023-02-31'), (2, '2023-03-03')";
    using db = await open(newest, await writtenBy(previous, ...schema, rows));
    db.ok('BEGIN IMMEDIATE', 'COMMIT');
    expect(db.problems()).toEqual([expect.stringMatching(problem)]);
    expect(db.rows('SELECT id FROM t ORDER BY id')).toEqual([[1n], [2n]]);
    if (what !== 'a CHECK') expect(db.rows('PRAGMA integrity_check')).toEqual([['ok']]);
    db.ok("UPDATE t SET x = '2000-01-0' || id", 'DELETE FROM t WHERE id = 1');
    expect(db.rows('PRAGMA integrity_check')).toEqual([['ok']]);
  });

  it.each(['', 'WITHOUT ROWID'])(
    'converts the other rows of a table %s if one cannot be written',
    async (kind) => {
      const volume = await writtenBy(
        previous,
        `CREATE TABLE t (id INTEGER PRIMARY KEY, x, note, n AS (log(2, x)) STORED NOT NULL, s AS (round(x)) STORED) ${kind}`,
        'CREATE INDEX by_s ON t (s)',
        "INSERT INTO t (id, x) VALUES (1, '8 kg'), (2, 0.49999999999999994)",
        'ALTER TABLE t ADD COLUMN d TEXT DEFAULT 0.00',
      );
      using db = await open(newest, volume);
      db.ok('UPDATE t SET note = 1 WHERE id = 2');
      expect(db.problems()).toEqual([expect.stringMatching(/^1 of the rows of table t .*NOT NULL/)]);
      expect(db.rows('SELECT id, d FROM t INDEXED BY by_s WHERE s = 0')).toEqual([[2n, '0.00']]);
      db.ok('UPDATE t SET x = 8 WHERE id = 1');
      expect(db.rows('PRAGMA integrity_check')).toEqual([['ok']]);
    },
  );

  it.each([
    ["('2023-02-31')", /1 of the foreign keys in table child refer to no row/],
    ["('2023-02-31'), ('2023-03-03')", /table child cannot be written until.*mismatch/],
  ])('names a foreign key that refers to a generated column of %s', async (rows, problem) => {
    const volume = await writtenBy(
      previous,
      "CREATE TABLE t (x, v AS (date(x, 'auto')) UNIQUE)",
      'CREATE TABLE child (v REFERENCES T (V))',
      `INSERT INTO t VALUES ${rows}`,
      "INSERT INTO child VALUES ('2023-02-31')",
    );
    using db = await open(newest, volume);
    db.ok('BEGIN IMMEDIATE', 'COMMIT');
    expect(db.problems().at(-1)).toMatch(problem);
  });

  it('leaves full-text indexes and R-trees sound', async () => {
    const volume = await writtenBy(
      previous,
      "CREATE VIRTUAL TABLE f USING fts5(a, tokenize = 'porter unicode61')",
      "CREATE VIRTUAL TABLE g USING fts5(a, tokenize = 'trigram')",
      'CREATE VIRTUAL TABLE r USING rtree(id, lo, hi)',
      "INSERT INTO f SELECT 'running ' || char(value, value + 1) FROM generate_series(33, 70000, 97)",
      'INSERT INTO g SELECT a FROM f',
      "INSERT INTO r VALUES (1, -0.1, 'inf'), (2, -1e30, 1e30)",
    );
    using db = await open(newest, volume);
    expect(db.rows('PRAGMA integrity_check')).toEqual([['ok']]);
    db.ok('DELETE FROM f WHERE rowid % 2', 'DELETE FROM g WHERE rowid % 2', 'DELETE FROM r WHERE id = 1');
    expect(db.rows('PRAGMA integrity_check')).toEqual([['ok']]);
  });
});

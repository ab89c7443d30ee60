/** The volumes of a thread share one instance of SQLite, which none of them may damage or keep alive. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { layoutOf } from '../../../../../compute-node/engine/worker/sqlite/table-layout.ts';
import { collectGarbage } from '../../../../../src/adapters/garbage.ts';
import { compiledSqlite } from '../../../../support/sqlite/compiled-sqlite.ts';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';

declare const WebAssembly: { readonly RuntimeError: ErrorConstructor };

const HEAP_LIMIT = 'PRAGMA hard_heap_limit = 1000';
const VECTORS = [
  'CREATE TABLE e (v F32_BLOB(2))',
  'CREATE INDEX ei ON e (libsql_vector_idx(v))',
  "INSERT INTO e VALUES (vector('[1, 2]'))",
];
const WORKLOAD = [
  ...VECTORS,
  "SELECT * FROM vector_top_k('ei', '[1, 2]', 1), pragma_data_version",
  'CREATE TABLE t (id INTEGER PRIMARY KEY, v)',
  'INSERT INTO t (v) SELECT zeroblob(3000) FROM generate_series(1, 400)',
  'CREATE VIRTUAL TABLE f USING fts5 (a)',
  "INSERT INTO f VALUES ('a b')",
  'ALTER TABLE t ALTER COLUMN v TO v DEFAULT 3',
  "SELECT stats_median(1), regexp_like('a', '[a-c].'), 'a' REGEXP 'a+', uuid7()",
  'BEGIN CONCURRENT',
  'INSERT INTO t (v) VALUES (random())',
  'COMMIT',
];

const newLibrary = async (): Promise<SqliteLibrary> => SqliteLibrary.load(await compiledSqlite());

async function volumeOn(lib: SqliteLibrary): Promise<[CoreHarness, number]> {
  const h = await CoreHarness.create({ lib });
  return [h, h.connect()];
}

describe("a neighbour's heap limit", () => {
  it('is not lowered by the entry of a virtual table in a dump', async () => {
    const lib = await newLibrary();
    const [[h, c], [neighbour, n]] = [await volumeOn(lib), await volumeOn(lib)];
    h.ok(c, 'PRAGMA writable_schema = ON');
    for (const sql of [HEAP_LIMIT, `CREATE VIRTUAL TABLE f USING fts5 (a); ${HEAP_LIMIT}`]) {
      const entry = `INSERT INTO sqlite_schema (type, name, tbl_name, rootpage, sql) VALUES ('table', 'f', 'f', 0, '${sql}')`;
      const refusal = h.errorOf(c, entry);
      neighbour.ok(n, 'SELECT randomblob(5000)');
      expect(refusal?.message).toContain('does not create a virtual table');
    }
  });

  it("is not lowered by text after an imported table's definition", async () => {
    const lib = await newLibrary();
    expect(layoutOf(lib, 't', `CREATE TABLE t (a); ${HEAP_LIMIT}`, 0).columns).toBe('a');
    const [neighbour, n] = await volumeOn(lib);
    neighbour.ok(n, 'SELECT randomblob(5000)');
  });
});

it.each([
  ["SELECT text_upper('a')", 'sqlite3_value_blob'],
  ["SELECT 'a' REGEXP 'a'", 'sqlite3_value_text'],
  ["SELECT vector('[1]')", 'sqlite3_value_text'],
  ["SELECT * FROM vector_top_k('ei', '[1, 2]', 1)", 'sqlite3_value_text'],
  ['SELECT * FROM generate_series(1, 2)', 'sqlite3_value_int64'],
  ['SELECT * FROM generate_series(1, 2)', 'sqlite3_result_int64'],
] as const)('gives up the instance after a trap inside %s, in %s', async (sql, name) => {
  const lib = await newLibrary();
  Object.assign(lib, { c: { ...lib.c } });
  const [h, c] = await volumeOn(lib);
  h.ok(c, ...VECTORS);
  vi.spyOn(lib.c, name).mockImplementationOnce(() => {
    throw new WebAssembly.RuntimeError('unreachable');
  });
  expect(() => h.run(c, sql)).toThrow('the core failed');
});

it('keeps nothing of a volume that has left', async () => {
  const lib = await newLibrary();
  const visit = async (): Promise<number[]> => {
    const [h, c] = await volumeOn(lib);
    for (const sql of WORKLOAD) h.ok(c, sql);
    expect(h.core.closeHandles()).toBe(true);
    return [lib.usedBytes, (lib.sqlite3.wasm.functionTable() as { length: number }).length];
  };
  expect(await visit()).toEqual(await visit());
});

it.each<[string, (h: CoreHarness, c: number) => void]>([
  ['a cached pattern', (h, c) => h.ok(c, "SELECT regexp_like('a', '[x-z]')")],
  [
    'a scan that stopped early',
    (h, c) => {
      h.core.closeHandles();
      h.pages.clear(h.volume.vdl);
      h.ok(c, 'SELECT id FROM t LIMIT 30');
    },
  ],
])('frees a replaced heap after %s', async (_title, use) => {
  const [h, c] = await volumeOn(await newLibrary());
  const replace = async (): Promise<WeakRef<SqliteLibrary>> => {
    const lib = await newLibrary();
    expect(h.core.replaceLibrary(lib)).toBe(true);
    return new WeakRef(lib);
  };
  const replaced = await replace();
  for (const sql of WORKLOAD) h.ok(c, sql);
  use(h, c);
  await replace();
  const isFreed = async (): Promise<boolean> => {
    await nextTurn();
    await collectGarbage();
    return replaced.deref() === undefined;
  };
  await expect.poll(isFreed, { interval: 500 }).toBe(true);
});

it("shows another client's commit in pragma_data_version on a new SQLite connection", async () => {
  const [h, c] = await volumeOn(await newLibrary());
  const version = (): unknown => {
    h.core.closeHandles();
    return h.rows(c, 'SELECT * FROM pragma_data_version');
  };
  h.ok(c, 'CREATE TABLE t (a)');
  const before = version();
  h.ok(c, 'INSERT INTO t VALUES (1)');
  expect(version()).toEqual(before);
  h.ok(h.connect(), 'INSERT INTO t VALUES (2)');
  expect(version()).not.toEqual(before);
});

it("lets only a time of the transaction's own volume overtake it", async () => {
  const lib = await newLibrary();
  const [[h, c], [neighbour, n]] = [await volumeOn(lib), await volumeOn(lib)];
  const other = h.connect();
  h.ok(c, 'CREATE TABLE t (v)', 'CREATE TABLE u (v)', 'INSERT INTO t VALUES (0)');
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  const commitAfter = (sql: string): string | undefined => {
    h.ok(c, 'BEGIN CONCURRENT', 'UPDATE t SET v = datetime() RETURNING v');
    vi.advanceTimersByTime(5_000);
    neighbour.ok(n, 'SELECT datetime()');
    h.ok(other, sql);
    return h.errorOf(c, 'COMMIT')?.code;
  };
  expect(commitAfter('INSERT INTO u VALUES (1)')).toBeUndefined();
  expect(commitAfter('INSERT INTO u VALUES (datetime())')).toBe('SQLITE_BUSY');
});

/** Applications read PRAGMA results by SQLite's column names: `row.journal_mode`, `row.timeout`. */
import { expect, it } from 'vitest';
import type { SqlValue } from '../../../../compute-node/engine/api.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';
import { openPlainDatabase } from '../../../support/sqlite/plain-sqlite.ts';
import {
  everyStatement,
  PRAGMA_SCHEMA,
  plainOpener,
  plainOutcome,
  STATES,
  STORED,
  WRITING,
} from '../../../support/engine/writing-pragmas.ts';

const typesOf = (rows: readonly (readonly SqlValue[])[]): string[] => (rows[0] ?? []).map((v) => typeof v);

it('names and types every PRAGMA as SQLite does', async () => {
  const h = await CoreHarness.create();
  const plain = await openPlainDatabase();
  const client = h.connect();
  h.ok(client, 'CREATE TABLE t (a)');
  plain.run('CREATE TABLE t (a)');
  const pragmas = plain.rows('SELECT name FROM pragma_pragma_list').map(([name]) => String(name));
  expect(pragmas).toContain('journal_mode');
  // This build of SQLite has no memory mapping, and returns nothing for that PRAGMA.
  for (const name of pragmas.filter((pragma) => pragma !== 'mmap_size')) {
    const [ours] = h.run(client, `PRAGMA ${name}`);
    const theirs = plain.query(`PRAGMA ${name}`);
    expect(ours, name).toMatchObject({ error: null, columns: theirs.columns });
    expect(typesOf(ours?.rows ?? []), name).toEqual(typesOf(theirs.rows));
  }
});

it.each([
  ['journal_mode', 'journal_mode', 'memory'],
  ['journal_mode = WAL', 'journal_mode', 'memory'],
  ['main.journal_mode', 'journal_mode', 'memory'],
  ['busy_timeout', 'timeout', 1000n],
  ['busy_timeout(50)', 'timeout', 50n],
  ['synchronous', 'synchronous', 2n],
  ['locking_mode', 'locking_mode', 'normal'],
  ['locking_mode = EXCLUSIVE', 'locking_mode', 'normal'],
  ['mmap_size', 'mmap_size', 0n],
  ['encoding', 'encoding', 'UTF-8'],
  ['page_size', 'page_size', 4096n],
  ['writable_schema', 'writable_schema', 0n],
  ['foreign_keys', 'foreign_keys', 1n],
])('answers PRAGMA %s in column %s with %s', async (pragma, column, value) => {
  const h = await CoreHarness.create();
  const client = h.connect();
  expect(h.run(client, `PRAGMA ${pragma}`)).toMatchObject([
    { error: null, columns: [column], rows: [[value]] },
  ]);
});

it.each(['synchronous = OFF', 'cache_size = 100', "encoding = 'UTF-16'", 'foreign_keys = ON'])(
  'accepts PRAGMA %s and returns no row',
  async (pragma) => {
    const h = await CoreHarness.create();
    expect(h.run(h.connect(), `PRAGMA ${pragma}`)).toMatchObject([{ error: null, columns: [], rows: [] }]);
  },
);

it.each([null, 'BEGIN', 'BEGIN CONCURRENT'])(
  'stores what SQLite stores for PRAGMAs and their tables, after %s',
  async (begin) => {
    const [h, open] = [await CoreHarness.create(), await plainOpener()];
    const owner = h.connect();
    expect(h.script(owner, PRAGMA_SCHEMA)).toBeNull();
    for (const sql of begin === null ? everyStatement(open('')) : WRITING) {
      for (const [name, state] of Object.entries(STATES).slice(0, /optimize/i.test(sql) ? undefined : 1)) {
        // Without its flag 0x10000, `optimize` looks for growth only in tables that the connection has queried.
        const statements = ['SELECT y FROM a WHERE x = 1', sql];
        const inside = (first: string | null) =>
          first === null ? statements : [first, ...statements, 'COMMIT'];
        expect(h.script(owner, state)).toBeNull();
        const client = h.connect();
        const errors = inside(begin).map((text) => h.errorOf(client, text)?.message);
        h.disconnect(client);
        const outcome = {
          failed: errors.map((error) => error !== undefined),
          stored: h.rows(owner, STORED)[0]?.[0],
        };
        expect(outcome, `${sql} with ${name}: ${errors}`).toEqual(
          plainOutcome(open(state), inside(begin && 'BEGIN')),
        );
      }
    }
  },
);

it('lets PRAGMA optimize wait for the writer lock only if it has a table to analyze', async () => {
  const h = await CoreHarness.create();
  const [writer, client] = [h.connect(), h.connect()];
  h.ok(writer, 'CREATE TABLE t (a UNIQUE, b)', 'INSERT INTO t VALUES (1, 1)', 'ANALYZE', 'BEGIN IMMEDIATE');
  h.ok(client, 'PRAGMA optimize = 0x10002');
  h.ok(writer, 'CREATE INDEX by_b ON t (b)', 'COMMIT', 'BEGIN IMMEDIATE', 'INSERT INTO t VALUES (2, 2)');
  h.ok(client, 'BEGIN TRANSACTION READONLY');
  expect(h.errorOf(client, 'PRAGMA optimize')?.code).toBe('SQLITE_READONLY');
  h.ok(client, 'ROLLBACK');
  const run = h.start(client, { kind: 'script', sql: 'PRAGMA optimize' });
  h.turn();
  expect(h.isDone(run)).toBe(false);
  h.ok(writer, 'COMMIT');
  h.finish(run);
  expect(h.rows(client, "SELECT stat FROM sqlite_stat1 WHERE idx = 'by_b'")).toEqual([['2 1']]);
});

it.each(['PRAGMA ', 'PRAGMA "Temp".'])(
  'keeps every setting made with %s from the next client',
  async (head) => {
    const h = await CoreHarness.create();
    const asNewClient = (...statements: string[]) => {
      const client = h.connect();
      const results = statements.map((sql) => h.run(client, sql).map(({ rows, error }) => error ?? rows));
      h.disconnect(client);
      return Object.fromEntries(statements.map((sql, i) => [sql, results[i]]));
    };
    const names = (await openPlainDatabase())
      .rows('PRAGMA pragma_list')
      .map(String)
      .filter((name) => !/_(?:version|id|list)$/.test(name))
      // This mode belongs to the database.
      .filter((name) => head + name !== 'PRAGMA auto_vacuum');
    asNewClient('CREATE TABLE t (a)');
    for (const name of names) {
      const seen = () =>
        asNewClient('VACUUM', `PRAGMA temp.${name}`, `PRAGMA ${name}`, "SELECT 'a' LIKE 'A'");
      const before = seen();
      for (const value of name.endsWith('_mode') ? ['memory', 'exclusive'] : [0, 1, 8192]) {
        asNewClient(`${head}${name} = ${value}`);
        expect(seen(), `${name} = ${value}`).toEqual(before);
      }
    }
  },
);

it('gives a PRAGMA its own result when it connects a virtual table, which has PRAGMAs too', async () => {
  const h = await CoreHarness.create();
  h.ok(h.connect(), 'CREATE VIRTUAL TABLE f USING fts5(a)');
  expect(h.rows(h.connect(), 'PRAGMA integrity_check')).toEqual([['ok']]);
  expect(h.rows(h.connect(), 'PRAGMA table_info(f)').map(([, name]) => name)).toEqual(['a']);
});

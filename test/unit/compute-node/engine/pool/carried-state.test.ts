/** What follows a volume to its next core. Plain SQLite is the oracle for PRAGMAs. */
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { CARRIED_PRAGMAS } from '../../../../../compute-node/engine/worker/sqlite/carried-pragmas.ts';
import { LongReads } from '../../../../../compute-node/engine/worker/scheduling/long-reads.ts';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';
import { openPlainDatabase } from '../../../../support/sqlite/plain-sqlite.ts';

const SCHEMA = [
  'CREATE TABLE t (a CHECK (a < 9))',
  'CREATE TRIGGER more AFTER INSERT ON t WHEN new.a < 3 BEGIN INSERT INTO t VALUES (new.a + 1); END',
];
const EFFECTS = [
  'INSERT INTO t VALUES (0)',
  'INSERT INTO t VALUES (9)',
  'SELECT t.a FROM t',
  'DELETE FROM t',
];

let h: CoreHarness;
beforeAll(async () => {
  h = await CoreHarness.create();
  h.ok(h.connect(), ...SCHEMA);
});

function connect(): number {
  const client = h.connect();
  onTestFinished(() => h.disconnect(client));
  return client;
}

it('carries each value, and its effect on statements', async () => {
  const plain = await openPlainDatabase();
  for (const sql of SCHEMA) plain.run(sql);
  const client = connect();
  const compare = (sql: string): void => {
    const [ours] = h.run(client, sql);
    if (ours?.error != null) expect(() => plain.query(sql), sql).toThrow(ours.error.message);
    else {
      const { columns, rows } = plain.query(sql);
      expect(ours, sql).toMatchObject({ columns, rows });
    }
  };
  for (const name of CARRIED_PRAGMAS) {
    for (const setting of [
      `${name} = 2`,
      `main."${name.toUpperCase()}"('yes')`,
      `${name} = 9007199254740993`,
      `${name} = 0`,
    ]) {
      compare(`PRAGMA ${setting}`);
      expect(h.move(), setting).toBe(true);
      for (const sql of [`PRAGMA ${name}`, ...EFFECTS]) compare(sql);
    }
  }
  for (const name of CARRIED_PRAGMAS) compare(`PRAGMA ${name}`);
});

it.each([
  ['EXPLAIN PRAGMA query_only = 1'],
  ['PRAGMA query_only = 1; SELECT 1'],
  ['BEGIN', 'PRAGMA query_only = 1', 'ROLLBACK'],
])('carries what %s has set, for its own client alone', (...statements) => {
  const client = connect();
  for (const sql of statements) h.run(client, sql);
  expect([h.move(), h.move()]).toEqual([true, true]);
  expect(h.rows(client, 'PRAGMA query_only')).toEqual([[1n]]);
  h.disconnect(client);
  expect(h.rows(connect(), 'PRAGMA query_only')).toEqual([[0n]]);
});

it.each([
  'PRAGMA temp.journal_size_limit = 5',
  'PRAGMA case_sensitive_like = 1',
  'PRAGMA defer_foreign_keys = 1',
  'PRAGMA max_page_count = 50',
  'CREATE TEMP TABLE own (a)',
])('does not rest after %s', (sql) => {
  h.ok(connect(), 'PRAGMA temp_store = MEMORY', sql, 'PRAGMA journal_size_limit = 7');
  expect(h.move()).toBe(false);
});

it('carries long reads, which still expire', async () => {
  const [before, after] = [new LongReads(), new LongReads()];
  const harness = await CoreHarness.create({ longReads: before });
  before.note('SELECT 1', 500, 0);
  // The harness gives all its cores the same object, where a thread would make a new one.
  vi.spyOn(before, 'restore').mockImplementation((texts) => after.restore(texts));
  harness.move();
  expect([after.has('SELECT 1', 59_000), after.has('SELECT 1', 61_000)]).toEqual([true, false]);
});

it('reports nothing at a rest after a repeated read', () => {
  const client = connect();
  h.ok(client, 'SELECT * FROM t');
  h.core.tryRest();
  h.ok(client, 'SELECT * FROM t');
  expect(h.core.tryRest()).toEqual({ clients: [], memory: null });
});

/** An OR over partial indexes gives the rows of a table without indexes (planner-fix.ts). */
import initPreviousSqlite from 'sqlite-wasm-3.54';
import { expect, it } from 'vitest';
import type { SqlValue } from '../../../../compute-node/engine/api.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

const tableOf = (options: string): string => `
  CREATE TABLE task (id INTEGER PRIMARY KEY, state INTEGER, owner TEXT, title TEXT) ${options};
  WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 36)
  INSERT INTO task SELECT i, nullif(i % 4, 3), char(97 + i % 3), '' FROM n;`;
const INDEXES = `CREATE INDEX waiting ON task (owner) WHERE state = 0; CREATE INDEX running ON task (owner) WHERE state = 1;`;
const CONDITIONS = [
  "owner = 'a' AND (state = ?1 OR state = ?2)",
  "state = ?1 AND (owner = 'a' AND id > ?2 OR owner = 'b' AND id > 9)",
  "owner = 'b' AND state = ?1 AND state >= ?2 OR id = 2",
  "owner = 'a' AND state = ?1 AND state < 1 OR owner = 'c' AND state = ?2 AND state",
];
const STATEMENTS = [
  'SELECT id, state FROM task WHERE $ ORDER BY id',
  'SELECT count(*), total(state) FROM task WHERE $',
  'SELECT x, id, state FROM (SELECT 1 AS x UNION SELECT 99) LEFT JOIN task ON ($) AND +id > x ORDER BY 1, 2',
  'UPDATE task SET state = state + 1 WHERE $',
  'DELETE FROM task WHERE $',
  'INSERT INTO task (id, state) SELECT -id, state FROM task WHERE $',
];
/** A repeated pair keeps its plan. */
const ARGUMENTS = [
  [0n, 1n],
  [0n, 1n],
  [1n, 0n],
  [2n, 1n],
  [1n, 1n],
  [0, 1],
  [0n, 0n],
] as const;

it('is still needed for the previous SQLite', async () => {
  const query = "SELECT id FROM task WHERE owner = 'b' AND state = 1 AND state >= 0 OR id = 2";
  const packaged = new (await initPreviousSqlite()).oo1.DB(':memory:');
  expect(() => packaged.exec(tableOf('') + INDEXES + query)).toThrow('internal query planner error');
});

it.each([
  ['', 'BEGIN IMMEDIATE'],
  ['', 'BEGIN CONCURRENT'],
  ['', null],
  ['WITHOUT ROWID', 'BEGIN'],
])('reads and writes the same rows with and without indexes: %s %s', async (options, begin) => {
  const open = async (indexes: string) => {
    const h = await CoreHarness.create();
    const c = h.connect();
    expect(h.script(c, `${tableOf(options)} ${indexes} CREATE TABLE saved AS SELECT * FROM task`)).toBeNull();
    return (sql: string, args: readonly SqlValue[]): string => {
      if (begin !== null) h.ok(c, begin);
      const rows = [h.rows(c, sql, ...args), h.rows(c, 'SELECT * FROM task ORDER BY id')];
      h.ok(
        c,
        ...(begin === null ? ['DELETE FROM task', 'INSERT INTO task SELECT * FROM saved'] : ['ROLLBACK']),
      );
      return rows.join('\n');
    };
  };
  const [indexed, plain] = [await open(INDEXES), await open('')];
  for (const sql of STATEMENTS.flatMap((text) => CONDITIONS.map((where) => text.replace('$', where)))) {
    for (const args of ARGUMENTS) expect(indexed(sql, args), `${sql}: ${args}`).toBe(plain(sql, args));
    const literal = sql.replace('?1', '1').replace('?2', '0');
    expect(indexed(literal, []), literal).toBe(plain(literal, []));
  }
});

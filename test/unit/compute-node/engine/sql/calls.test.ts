/** Tells calls from other names before a parenthesis. SQLite runs each text, and shows which functions it calls. */
import { expect, it, onTestFinished } from 'vitest';
import { callsIn } from '../../../../../compute-node/engine/sql/calls.ts';
import { tokensOf } from '../../../../../compute-node/engine/sql/tokens.ts';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';

const NAMES = ['f', 'g', 'h', 'other', 'search', 'rtree', 'json_each'];
const SCHEMA = `CREATE TABLE other (a UNIQUE); INSERT INTO other VALUES (1);
  CREATE VIRTUAL TABLE search USING fts5(b); INSERT INTO search VALUES ('1')`;
const INSERT = 'INSERT INTO t DEFAULT VALUES';
const { sqlite3 } = await SqliteLibrary.load();

it.each<[sql: string, use?: string]>([
  ['CREATE TABLE t (a f(16), b UNSIGNED "g"(1, 2), like h(3))', INSERT],
  ['CREATE TABLE t (a other(1) DEFAULT (F(1)) CHECK ("g"(a)), b AS ([h](a)) STORED)', INSERT],
  ['CREATE TABLE t (a REFERENCES other (a) ON DELETE SET NULL, b f(1), CHECK (g(b)))', INSERT],
  ['CREATE TEMP TABLE IF NOT EXISTS temp.f (a g(1))'],
  ['CREATE TABLE t AS SELECT (f(1)), g(2)'],
  ['ALTER TABLE other ADD b f(16) CHECK (g(b))', 'UPDATE other SET b = 1'],
  ['ALTER TABLE other ADD b AS (g(a))', 'SELECT b FROM other'],
  ['CREATE UNIQUE INDEX i ON other (f(a), g(a)) WHERE h(a)'],
  ['CREATE VIRTUAL TABLE t USING rtree(id, x, y, +z f(16))'],
  ['CREATE VIEW f (a) AS SELECT CAST(g(1) AS BIG other(16)) + h(1)', 'SELECT * FROM f'],
  ['SELECT CAST((SELECT 1 AS a WHERE f(1)) AS g(1))'],
  ['WITH f(a) AS (VALUES (1)), g(a) AS NOT MATERIALIZED (SELECT h(1) AS materialized) SELECT * FROM f, g'],
  ["SELECT 1 FROM search('1'), (json_each(f(1)) JOIN other ON g(a)), main.search('1') s ORDER BY 1, h(a)"],
  ['SELECT 1 IS DISTINCT FROM f(1), g(1) FROM (SELECT 1, h(1) AS b) WHERE b'],
  ["SELECT 1 FROM other WHERE '1' IN search('1') AND a IN (f(1), g(1)) LIMIT 0, h(1)"],
  ['INSERT INTO other AS f (a) SELECT a FROM other WHERE 1 ON CONFLICT DO UPDATE SET a = g(1)'],
  ['DELETE FROM other RETURNING 1, f(a)'],
  [
    `CREATE TRIGGER t AFTER DELETE ON other WHEN f(1) BEGIN
       DELETE FROM search; INSERT INTO other (a) VALUES (g(1)); UPDATE other SET a = h(a); END`,
    'DELETE FROM other',
  ],
])('%s', (sql, use = '') => {
  const database = new sqlite3.oo1.DB(':memory:');
  onTestFinished(() => database.close());
  const called = new Set<string>();
  for (const name of NAMES) {
    const note = (): number => called.add(name).size;
    database.createFunction(name, note, { arity: -1, deterministic: true, innocuous: true });
  }
  database.exec(`${SCHEMA}; ${sql}; ${use}`);
  const found = [...callsIn(tokensOf(sql)).functions.values()].filter((name) => NAMES.includes(name));
  expect(new Set(found)).toEqual(called);
});

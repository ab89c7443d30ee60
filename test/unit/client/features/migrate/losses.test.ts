/** What a dry run reports as lost. */
import { expect, it, onTestFinished } from 'vitest';
import { lossesOf } from '../../../../../client/features/migrate/losses.ts';
import { openDatabase } from '../../../../migrations/scenario.ts';
import { UnreliableVolume } from '../../../../migrations/unreliable-volume.ts';

const BASE = "CREATE TABLE t(a, b, c AS (a + 1)); INSERT INTO t VALUES (1, 'x'), (2, NULL)";
const SWAP = 'DROP TABLE t; ALTER TABLE n RENAME TO t';

const connect = async (sql: string) => {
  const database = await openDatabase(null);
  onTestFinished(() => database.close());
  database.run(sql);
  return new UnreliableVolume(database).connect();
};

it.each([
  ['ALTER TABLE t RENAME b TO d; ALTER TABLE t RENAME TO u; ALTER TABLE u RENAME COLUMN d TO e', []],
  [`CREATE TABLE n(a, b); INSERT INTO n SELECT a, b FROM t; ${SWAP}`, []],
  ['ALTER TABLE t RENAME TO o; CREATE TABLE t AS SELECT * FROM o; DROP TABLE o', []],
  ['ALTER TABLE t DROP COLUMN b; ALTER TABLE t ADD b DEFAULT 0', ['b 1']],
  [`CREATE TABLE n(a, b DEFAULT 0); INSERT INTO n(a) SELECT a FROM t; ${SWAP}`, ['b 1']],
  ['DROP TABLE t; CREATE TABLE t(a, b); INSERT INTO t VALUES (7, 7), (8, 8)', ['rows 2']],
  [`CREATE TABLE n(a, b DEFAULT 0); INSERT INTO n(a) SELECT a * 100 FROM t; ${SWAP}`, ['b 1']],
  [`CREATE TABLE n(a, b); INSERT INTO n SELECT a, (SELECT count(*) FROM t) AS b FROM t; ${SWAP}`, ['b 1']],
  [`CREATE TABLE n(a DEFAULT 0, b); INSERT INTO n(b) SELECT b FROM t ORDER BY a; ${SWAP}`, ['a 2']],
  [`CREATE TABLE n(a DEFAULT 0, b); INSERT INTO n(b) SELECT b FROM (SELECT * FROM t); ${SWAP}`, ['a 2']],
  [`ALTER TABLE t DROP c; CREATE TABLE n(a, b); INSERT INTO n SELECT * FROM t; ${SWAP}`, []],
  [
    `CREATE TABLE n(a, b); INSERT INTO n(a) SELECT a FROM t; UPDATE n SET b = t.b FROM t WHERE t.a = n.a; ${SWAP}`,
    [],
  ],
  ['DELETE FROM t WHERE a = 2', ['rows 1']],
  ['UPDATE t SET b = NULL', ['b 1']],
])('%s loses %j', async (migration, expected) => {
  const sides = [await connect(BASE), await connect(`${BASE}; ${migration}`)] as const;
  const losses = await lossesOf(
    sides,
    ['t'],
    [],
    migration.split(';').map((sql) => ({ sql, line: 1 })),
  );
  expect(losses.map(({ column, count }) => `${column ?? 'rows'} ${count}`)).toEqual(expected);
});

it('counts a table that is only named like a shadow table', async () => {
  const base = `CREATE TABLE pages_content(body); INSERT INTO pages_content VALUES ('a');
    CREATE VIRTUAL TABLE pages USING fts5(body, content=pages_content); INSERT INTO pages(pages) VALUES ('rebuild')`;
  const emptied = `${base}; DELETE FROM pages_content; INSERT INTO pages(pages) VALUES ('rebuild')`;
  const sides = [await connect(base), await connect(emptied)] as const;
  expect(await lossesOf(sides, ['pages_content', 'pages_docsize'], [], [])).toEqual([
    { table: 'pages_content', column: null, count: 1, isDropped: false },
  ]);
});

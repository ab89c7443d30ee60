/** `last_insert_rowid()` and `changes()` in stored SQL, whose connection may not be the one that has written. */
import { beforeEach, expect, it } from 'vitest';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

const USES = [
  'INSERT INTO line DEFAULT VALUES RETURNING sale',
  'SELECT * FROM newest',
  'UPDATE line SET note = 1 RETURNING (SELECT * FROM newest)',
];

let h: CoreHarness;
beforeEach(async () => {
  h = await CoreHarness.create();
  const schema = `CREATE TABLE sale (id INTEGER PRIMARY KEY); CREATE TABLE line (sale DEFAULT (last_insert_rowid()), note);
    CREATE VIEW newest AS SELECT last_insert_rowid(); INSERT INTO line VALUES (1, 0);
    CREATE TRIGGER noted AFTER DELETE ON line BEGIN INSERT INTO line VALUES (last_insert_rowid(), 0); END`;
  expect(h.script(h.connect(), schema)).toBe(null);
});

/** The session lets these statements' own calls pass, which says nothing about those that they do not show. */
const BESIDE_OWN_CALLS = [
  'INSERT INTO line DEFAULT VALUES RETURNING last_insert_rowid()',
  'INSERT INTO line (note) VALUES (total_changes())',
  'DELETE FROM line WHERE changes() >= 0',
];

it.each([...USES, ...BESIDE_OWN_CALLS, 'DELETE FROM line'])(
  'fails on a connection that has not inserted: %s',
  (sql) => {
    const c = h.connect();
    expect(h.errorOf(c, sql)).toMatchObject({
      code: 'BAD_REQUEST',
      nextStep: expect.stringContaining('batch()'),
    });
    expect(h.rows(c, 'SELECT *, last_insert_rowid() FROM line')).toEqual([[1n, 0n, 0n]]);
  },
);

it.each(USES)('has the rowid after an insert, even if that is 0: %s', (sql) => {
  for (const id of [0n, 7n]) {
    const c = h.connect();
    h.ok(c, ['INSERT INTO sale VALUES (?)', id]);
    expect(h.rows(c, sql)[0]).toEqual([id]);
  }
});

it("gives an insert's RETURNING the rowid of its own row", () => {
  expect(h.rows(h.connect(), 'INSERT INTO sale VALUES (7) RETURNING last_insert_rowid()')).toEqual([[7n]]);
});

const COUNTS = `CREATE TABLE audit (rows DEFAULT (changes())); CREATE VIEW changed AS SELECT changes();
  CREATE TRIGGER counted AFTER INSERT ON sale BEGIN INSERT INTO audit VALUES (changes()); END;
  CREATE TABLE hit (page); CREATE TABLE tally (page, hits);
  CREATE TRIGGER tallied AFTER INSERT ON hit BEGIN
    UPDATE tally SET hits = hits + 1 WHERE page = new.page; INSERT INTO tally SELECT new.page, 1 WHERE changes() = 0;
  END`;

it.each([
  ['SELECT * FROM changed', 'SELECT * FROM changed'],
  ['INSERT INTO audit DEFAULT VALUES', 'SELECT * FROM audit'],
  ['INSERT INTO sale DEFAULT VALUES', 'SELECT * FROM audit'],
  ['INSERT INTO sale DEFAULT VALUES RETURNING last_insert_rowid()', 'SELECT * FROM audit'],
])('has changes() only after a write, even one of no rows: %s', (sql, query) => {
  expect(h.script(h.connect(), COUNTS)).toBe(null);
  expect(h.errorOf(h.connect(), sql)).toMatchObject({ message: expect.stringContaining('reads changes()') });
  for (const rows of [0n, 1n]) {
    const c = h.connect();
    h.ok(c, 'DELETE FROM audit', ['UPDATE line SET note = 1 WHERE ?', rows], sql);
    expect(h.rows(c, query)).toEqual([[rows]]);
  }
});

it("gives a trigger the changes() of the trigger's own write", () => {
  expect(h.script(h.connect(), COUNTS)).toBe(null);
  for (const page of ['a', 'a', 'b']) h.ok(h.connect(), ['INSERT INTO hit VALUES (?)', page]);
  expect(h.rows(h.connect(), 'SELECT page || hits FROM tally')).toEqual([['a2'], ['b1']]);
});

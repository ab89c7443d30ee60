/** `last_insert_rowid()` in stored SQL, whose connection may not be the one that has inserted. */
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

it.each([...USES, 'DELETE FROM line'])('fails on a connection that has not inserted: %s', (sql) => {
  const c = h.connect();
  expect(h.errorOf(c, sql)).toMatchObject({
    code: 'BAD_REQUEST',
    nextStep: expect.stringContaining('batch()'),
  });
  expect(h.rows(c, 'SELECT *, last_insert_rowid() FROM line')).toEqual([[1n, 0n, 0n]]);
});

it.each(USES)('has the rowid after an insert, even if that is 0: %s', (sql) => {
  for (const id of [0n, 7n]) {
    const c = h.connect();
    h.ok(c, ['INSERT INTO sale VALUES (?)', id]);
    expect(h.rows(c, sql)[0]).toEqual([id]);
  }
});

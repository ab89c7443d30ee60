import { beforeEach, expect, it } from 'vitest';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

const AUTHOR = 'CREATE TABLE author (id INTEGER PRIMARY KEY)';
const COPY = 'CREATE TABLE copy (id INTEGER PRIMARY KEY)';
const RENAME = 'ALTER TABLE copy RENAME TO author';
const ON = 'PRAGMA foreign_keys = ON';
const PRIZE = 'CREATE TABLE prize (author REFERENCES author); INSERT INTO prize VALUES (2)';

let h: CoreHarness;
let c: number;
beforeEach(async () => {
  h = await CoreHarness.create();
  c = h.connect();
  const schema = `${AUTHOR};
    CREATE TABLE book (id PRIMARY KEY, author REFERENCES "Author" ON DELETE CASCADE) WITHOUT ROWID;
    CREATE TABLE loan (book REFERENCES book ON DELETE SET NULL);
    INSERT INTO author VALUES (1), (2); INSERT INTO book VALUES (1, 1), (2, '2'), (3, NULL); INSERT INTO loan VALUES (1)`;
  expect(h.script(c, schema)).toBe(null);
});

const children = () => h.rows(c, 'SELECT (SELECT count(*) FROM book), (SELECT count(book) FROM loan)')[0];
const hasAuthor = () => h.rows(c, "SELECT 1 FROM sqlite_schema WHERE name = 'author'").length === 1;

it.each([
  'DROP TABLE author',
  '/* old */ drop table if exists main."AUTHOR" ; ',
  'BEGIN; DROP TABLE author; COMMIT',
  `BEGIN; ${ON}; PRAGMA foreign_keys = OFF; DROP TABLE author; COMMIT`,
  `${PRIZE}; BEGIN; PRAGMA defer_foreign_keys = ON; DROP TABLE author; COMMIT`,
])('keeps the child rows, and goes on enforcing foreign keys: %s', (script) => {
  expect(h.script(c, script)).toBe(null);
  expect([hasAuthor(), children()]).toEqual([false, [3n, 1n]]);
  expect(h.errorOf(c, 'INSERT INTO loan VALUES (9)')?.code).toBe('SQLITE_CONSTRAINT');
});

it.each([`${ON}; DROP TABLE author`, `BEGIN; ${ON}; DROP TABLE author; COMMIT`])(
  'cascades for a connection that has asked: %s',
  (script) => {
    expect(h.script(c, script)).toBe(null);
    expect(children()).toEqual([1n, 0n]);
  },
);

it("does not take another connection's word", () => {
  const other = h.connect();
  h.ok(other, 'BEGIN', ON, 'COMMIT', ON);
  h.disconnect(other);
  h.ok(h.connect(), 'DROP TABLE author');
  expect(children()).toEqual([3n, 1n]);
});

it.each([PRIZE, 'CREATE TABLE review (book REFERENCES book); INSERT INTO review VALUES (1)'])(
  'still fails if a key forbids the drop: %s',
  (script) => {
    expect(h.script(c, `${script}; DROP TABLE author`)?.extendedCode).toBe('SQLITE_CONSTRAINT_FOREIGNKEY');
    expect([hasAuthor(), children()]).toEqual([true, [3n, 1n]]);
  },
);

it.each([
  AUTHOR,
  'CREATE TABLE IF NOT EXISTS main.[AUTHOR] (id PRIMARY KEY)',
  'CREATE TABLE author AS SELECT 1 AS id',
  `${COPY}; INSERT INTO copy VALUES (1); ${RENAME}`,
])('gives the name to no table that lacks a parent: %s', (script) => {
  expect(h.script(c, `DROP TABLE author; ${script}`)?.message).toContain("rows of 'book' refer to");
  expect(hasAuthor()).toBe(false);
});

it.each([
  `${COPY}; INSERT INTO copy SELECT * FROM author; DROP TABLE author; ${RENAME}`,
  `DELETE FROM book WHERE author NOTNULL; DROP TABLE author; ${AUTHOR}`,
  `DROP TABLE author; DROP TABLE book; ${AUTHOR}`,
  `DROP TABLE author; PRAGMA foreign_keys = OFF; ${AUTHOR}`,
  `DROP TABLE author; ${AUTHOR}; DROP TABLE book`,
  'CREATE TABLE IF NOT EXISTS author (id)',
  'CREATE TEMP TABLE author (id); DROP TABLE author',
])('runs %s', (script) => {
  expect(h.script(c, script)).toBe(null);
  expect(hasAuthor()).toBe(true);
});

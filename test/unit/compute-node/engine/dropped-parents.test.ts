import { beforeEach, expect, it } from 'vitest';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

const AUTHOR = 'CREATE TABLE author (id INTEGER PRIMARY KEY)';
const BOOK = 'CREATE TABLE book (id PRIMARY KEY, author REFERENCES "Author" ON DELETE CASCADE) WITHOUT ROWID';
const COPY = 'CREATE TABLE copy (id INTEGER PRIMARY KEY); INSERT INTO copy SELECT * FROM author';
const DROP = 'DROP TABLE author';
const RENAME = 'ALTER TABLE copy RENAME TO author';
const NEW_AUTHORS = `${AUTHOR}; INSERT INTO author VALUES (1), (2)`;
const ON = 'PRAGMA foreign_keys = ON';
const PRIZE = 'CREATE TABLE prize (author REFERENCES author); INSERT INTO prize VALUES (2)';
const VIOLATION = 'SQLITE_CONSTRAINT_FOREIGNKEY';

let h: CoreHarness;
let c: number;
beforeEach(async () => {
  h = await CoreHarness.create();
  c = h.connect();
  const schema = `${NEW_AUTHORS}; ${BOOK}; CREATE TABLE loan (book REFERENCES book ON DELETE SET NULL);
    INSERT INTO book VALUES (1, 1), (2, '2'), (3, NULL); INSERT INTO loan VALUES (1)`;
  expect(h.script(c, schema)).toBe(null);
});

const COUNTS =
  'SELECT (SELECT count(*) FROM author), (SELECT count(*) FROM book), (SELECT count(book) FROM loan)';
const UNCHANGED = [2n, 3n, 1n];
const counts = () => h.rows(h.connect(), COUNTS)[0];

it.each([DROP, '/* old */ drop table if exists main."AUTHOR" ; ', 'DROP TABLE book'])(
  'refuses %s outside a transaction',
  (script) => {
    expect(h.script(c, script)).toMatchObject({
      extendedCode: VIOLATION,
      nextStep: expect.stringContaining('~foreign_keys=on'),
    });
    expect(counts()).toEqual(UNCHANGED);
  },
);

it.each([`${ON}; ${DROP}`, `BEGIN; ${ON}; ${DROP}; COMMIT`])(
  'cascades for a connection that has asked: %s',
  (script) => {
    expect(h.script(c, `${script}; ${AUTHOR}`)).toBe(null);
    expect(counts()).toEqual([0n, 1n, 0n]);
  },
);

it("does not take another connection's word", () => {
  const other = h.connect();
  h.ok(other, 'BEGIN', ON, 'COMMIT', ON);
  h.disconnect(other);
  expect(h.errorOf(h.connect(), DROP)?.extendedCode).toBe(VIOLATION);
});

it('refuses the drop of a parent that SQLite takes for a shadow table', () => {
  const schema = `CREATE TABLE page_content (id INTEGER PRIMARY KEY, body); INSERT INTO page_content VALUES (1, 'a');
    CREATE TABLE link (page REFERENCES page_content ON DELETE CASCADE); INSERT INTO link VALUES (1);
    CREATE VIRTUAL TABLE page USING fts5 (body, content = page_content)`;
  expect(h.script(c, schema)).toBe(null);
  expect(h.errorOf(h.connect(), 'DROP TABLE page_content')?.extendedCode).toBe(VIOLATION);
});

it('sees a child that was created while the statement waited for the lock', () => {
  h.script(c, 'CREATE TABLE shop (id PRIMARY KEY); INSERT INTO shop VALUES (1); BEGIN IMMEDIATE');
  const waiting = h.start(h.connect(), { kind: 'script', sql: 'DROP TABLE shop' });
  h.turn();
  h.script(
    c,
    'CREATE TABLE stock (shop REFERENCES shop ON DELETE CASCADE); INSERT INTO stock VALUES (1); COMMIT',
  );
  h.finish(waiting);
  expect(h.output(waiting).done?.error?.extendedCode).toBe(VIOLATION);
});

it.each([
  DROP,
  `PRAGMA defer_foreign_keys = ON; ${DROP}`,
  `${ON}; PRAGMA foreign_keys = OFF; ${DROP}`,
  `${DROP}; ${NEW_AUTHORS}`,
  `${DROP}; CREATE VIEW author AS SELECT 1 AS id UNION SELECT 2`,
  `${DROP}; ${NEW_AUTHORS}; ALTER TABLE author RENAME TO writer`,
  `${DROP}; DROP TABLE book`,
  `${PRIZE}; ${DROP}; DROP TABLE book; DROP TABLE loan`,
  `${COPY} WHERE id = 1; ${DROP}; ${RENAME}`,
  `${COPY}; ${DROP}; SAVEPOINT s; ${RENAME}; ROLLBACK TO s; ${NEW_AUTHORS}`,
  `${DROP}; SAVEPOINT s; DROP TABLE loan; DROP TABLE book; ROLLBACK TO s`,
  `${DROP}; ${NEW_AUTHORS}; CREATE TEMP TABLE kept AS SELECT * FROM book; DROP TABLE loan; DROP TABLE book; ${BOOK}; INSERT INTO book SELECT * FROM kept`,
  `${DROP}; ${NEW_AUTHORS}; ALTER TABLE book RENAME TO old; ${BOOK}; DROP TABLE book`,
])('commits no transaction that leaves children behind: %s', (script) => {
  for (const [begin, commit] of [
    ['BEGIN', 'COMMIT'],
    ['SAVEPOINT "All"', 'RELEASE [all]'],
  ] as const) {
    expect(h.script(c, `${begin}; ${script}`)).toBe(null);
    expect(h.errorOf(c, commit)?.extendedCode).toBe(VIOLATION);
    h.ok(c, 'ROLLBACK');
    expect(counts()).toEqual(UNCHANGED);
  }
});

it.each([
  `${COPY}; ${DROP}; ${RENAME}`,
  `${PRIZE}; ${COPY}; SAVEPOINT s; ${DROP}; RELEASE s; ${RENAME}; ALTER TABLE author ADD name`,
  `${COPY}; ${DROP}; ${RENAME}; ${COPY}; ${DROP}; ${RENAME}`,
  `CREATE TABLE shop (code UNIQUE); CREATE TABLE stock (code REFERENCES shop (code) ON DELETE CASCADE);
    INSERT INTO shop VALUES (1); INSERT INTO stock VALUES (1); CREATE TABLE copy AS SELECT * FROM shop;
    DROP TABLE shop; ALTER TABLE copy RENAME TO shop; CREATE UNIQUE INDEX by_code ON shop (code)`,
  `SAVEPOINT s; ${DROP}; ROLLBACK TO s; CREATE TABLE other (a)`,
  `${DROP}; ${NEW_AUTHORS}; DROP TABLE book; ${BOOK}; INSERT INTO book VALUES (7, 1), (8, 1), (9, 2);
    DROP TABLE loan; CREATE TABLE loan (book REFERENCES book); INSERT INTO loan VALUES (7)`,
])('commits a rebuild or a seed, and goes on enforcing foreign keys: %s', (script) => {
  expect(h.script(c, `BEGIN; ${script}; COMMIT`)).toBe(null);
  expect(counts()).toEqual(UNCHANGED);
  expect(h.errorOf(c, 'INSERT INTO loan VALUES (99)')?.extendedCode).toBe(VIOLATION);
});

it('lets a transaction finish its rebuild after a refused COMMIT', () => {
  expect(h.script(c, `BEGIN; ${COPY}; ${DROP}; COMMIT`)?.extendedCode).toBe(VIOLATION);
  h.ok(c, RENAME, 'COMMIT');
  expect(counts()).toEqual(UNCHANGED);
});

it('counts only the orphans that a rebuild has made', () => {
  const rebuild = (rows: string) => h.script(c, `BEGIN; ${COPY}; ${rows}; ${DROP}; ${RENAME}; COMMIT`);
  h.script(h.connect(), `PRAGMA foreign_keys = OFF; ${PRIZE}, (7); UPDATE book SET author = 1`);
  expect(rebuild('UPDATE copy SET id = 7 WHERE id = 2')?.message).toContain("rows of 'prize'");
  h.ok(c, 'ROLLBACK');
  expect(rebuild('SELECT 1')).toBe(null);
});

it.each([
  `DELETE FROM book WHERE author NOTNULL; ${DROP}; ${AUTHOR}`,
  `DROP TABLE loan; DROP TABLE book; ${DROP}`,
  `BEGIN; ${DROP}; DROP TABLE book; DROP TABLE loan; COMMIT`,
  `PRAGMA foreign_keys = OFF; ${DROP}; ${ON}; ${AUTHOR}`,
  `CREATE TEMP TABLE author (id); ${DROP}`,
  `EXPLAIN ${DROP}`,
  'CREATE TABLE tree (id PRIMARY KEY, up REFERENCES tree ON DELETE CASCADE); INSERT INTO tree VALUES (1, 1); DROP TABLE tree',
])('runs %s', (script) => {
  expect(h.script(c, script)).toBe(null);
});

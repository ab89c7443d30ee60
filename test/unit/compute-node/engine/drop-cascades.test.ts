import { beforeEach, expect, it } from 'vitest';
import { dropCascadeText } from '../../../../compute-node/engine/volume/drop-cascade-text.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

let h: CoreHarness;
let c: number;
beforeEach(async () => {
  h = await CoreHarness.create();
  c = h.connect();
  const schema = `
    CREATE TABLE author (id INTEGER PRIMARY KEY AUTOINCREMENT, mentor REFERENCES author ON DELETE SET NULL);
    CREATE TABLE book (id PRIMARY KEY, author REFERENCES author ON DELETE CASCADE) WITHOUT ROWID;
    CREATE TABLE loan (book REFERENCES book ON DELETE SET NULL);
    INSERT INTO author VALUES (1, NULL), (2, 1); INSERT INTO book VALUES (1, 1), (2, 1), (3, NULL);
    INSERT INTO loan VALUES (1); ANALYZE`;
  expect(h.script(c, schema)).toBe(null);
});

const warnings = (): string[] =>
  h.messages.flatMap((message) =>
    message.kind === 'drop-cascaded' ? dropCascadeText('shop', message.cascade) : [],
  );

it.each([
  'DROP TABLE author',
  '/* old */ drop table if exists main."AUTHOR" ; ',
  'BEGIN; CREATE TABLE copy (id); DROP TABLE author; DROP TABLE copy; COMMIT',
])('names the rows that were changed, and the state that has them: %s', (script) => {
  const before = h.volume.headLsn;
  expect(h.script(c, script)).toBe(null);
  h.ok(c, 'CREATE TABLE later (a)');
  expect(warnings()).toHaveLength(1);
  expect(warnings()[0]).toMatch(
    /^DROP TABLE author deleted or changed 2 rows of book, 1 row of loan through/i,
  );
  expect(warnings()[0]).toContain(`tidemark backtrack shop --to lsn:${before}\``);
});

it.each([
  'DROP TABLE loan',
  'DELETE FROM book; DROP TABLE author',
  'PRAGMA foreign_keys = OFF; DROP TABLE author',
  'BEGIN; DROP TABLE author; ROLLBACK; DELETE FROM loan',
])('says nothing after %s', (script) => {
  expect(h.script(c, script)).toBe(null);
  expect(warnings()).toEqual([]);
});

it('says nothing of a drop that has failed', () => {
  h.ok(c, 'CREATE TABLE prize (author REFERENCES author)', 'INSERT INTO prize VALUES (2)', 'BEGIN');
  expect(h.errorOf(c, 'DROP TABLE author')?.code).toBe('SQLITE_CONSTRAINT');
  h.ok(c, 'DELETE FROM loan', 'COMMIT');
  expect(warnings()).toEqual([]);
});

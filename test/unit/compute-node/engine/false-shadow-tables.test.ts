/** Ordinary tables whose names SQLite takes for those of a full-text index's shadow tables. */
import { expect, it } from 'vitest';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

const INDEX = 'CREATE VIRTUAL TABLE pages USING fts5(body, content=pages_content, content_rowid=id)';
const TABLE = 'CREATE TABLE pages_content (id INTEGER PRIMARY KEY, body TEXT)';
const TRIGGER =
  'CREATE TRIGGER added AFTER INSERT ON pages_content BEGIN INSERT INTO pages (rowid, body) VALUES (new.id, new.body); END';
const INSERT = "INSERT INTO pages_content (body) VALUES ('tide')";

async function volumeWith(...statements: readonly string[]) {
  const h = await CoreHarness.create();
  const c = h.connect();
  h.ok(c, ...statements);
  return { h, c };
}

it('can be created, written, altered and dropped', async () => {
  const { h, c } = await volumeWith(INDEX, TABLE, TRIGGER, INSERT, INSERT);
  expect(h.rows(c, `${INSERT} RETURNING id`)).toEqual([[3n]]);
  expect(h.script(c, `BEGIN CONCURRENT; ${INSERT}; COMMIT; VACUUM`)).toBe(null);
  h.ok(
    c,
    'ALTER TABLE pages_content ADD COLUMN title',
    'ALTER TABLE pages_content ALTER COLUMN title TO title DEFAULT 1',
    'CREATE TABLE draft (body)',
    'CREATE TRIGGER published AFTER DELETE ON draft BEGIN INSERT INTO pages_content (body) VALUES (old.body); END',
    "INSERT INTO draft VALUES ('tide')",
    'DELETE FROM draft',
  );
  expect(h.rows(c, "SELECT count(*) FROM pages('tide')")).toEqual([[5n]]);
  h.ok(c, 'DROP TRIGGER published', 'DROP TABLE pages_content', 'ALTER TABLE draft RENAME TO pages_content');
});

it('stay writable for a statement that was cached before the index existed', async () => {
  const { h, c } = await volumeWith(TABLE, INSERT, INDEX, INSERT);
  expect(h.rows(c, 'SELECT count(*) FROM pages_content')).toEqual([[2n]]);
});

it('may have triggers, which every connection can load, also while its statement waits', async () => {
  const { h, c } = await volumeWith(INDEX, TABLE, TRIGGER, 'CREATE TABLE other (a)', 'BEGIN IMMEDIATE');
  const waiting = h.start(h.connect(), { kind: 'script', sql: `INSERT INTO other VALUES (1); ${INSERT}` });
  h.turn();
  expect(h.isDone(waiting)).toBe(false);
  h.ok(c, 'CREATE TABLE later (a)', 'COMMIT');
  h.finish(waiting);
  expect(h.rows(h.connect(true), "SELECT count(*) FROM pages('tide'), other")).toEqual([[1n]]);
});

it('open no way to real shadow tables or to raw pages', async () => {
  const { h, c } = await volumeWith(INDEX, TABLE, INSERT, 'CREATE VIRTUAL TABLE own USING fts5(body)');
  for (const sql of [
    'DELETE FROM pages_data',
    'DELETE FROM pages_docsize',
    'DELETE FROM OWN_CONTENT',
    'DROP TABLE own_content',
    'ALTER TABLE own_content ADD COLUMN a',
    'ALTER TABLE own_content ALTER COLUMN c0 TO c0 TEXT',
    "CREATE TRIGGER a AFTER INSERT ON 'own_content' BEGIN SELECT 1; END",
    'CREATE TRIGGER a AFTER INSERT ON pages_content BEGIN DELETE FROM own_data; END',
  ])
    expect(h.errorOf(c, sql)?.message, sql).toMatch(/may not|shadow table|read-only/);

  // A trigger can name a table before that table exists.
  h.ok(c, 'CREATE TRIGGER early AFTER INSERT ON pages_content BEGIN DELETE FROM late_data; END');
  h.ok(c, 'CREATE VIRTUAL TABLE late USING fts5(body)');
  expect(h.errorOf(c, INSERT)?.message).toContain('may not be modified');
  expect(h.rows(c, 'SELECT count(*) FROM late_data')).toEqual([[2n]]);
});

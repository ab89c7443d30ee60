/** A double-quoted word that names no column. The oracle is a libSQL database. */
import { DatabaseSync } from 'node:sqlite';
import Database from 'libsql';
import { describe, expect, it } from 'vitest';
import { CoreHarness } from '../../../support/engine/core-harness.ts';
import { dumpOf } from '../../../support/engine/dump-of.ts';
import { connectedToFile } from '../../../support/engine/imported-file.ts';
import { mask } from '../../../support/engine/masked-file.ts';
import { NEWEST_SQLITE } from '../../../../compute-node/engine/wasm/sqlite-builds.ts';

const USERS = 'CREATE TABLE users (id INTEGER PRIMARY KEY, name); INSERT INTO users VALUES (1, 2), (3, 4)';
const STORED = `CREATE TABLE log (what); CREATE VIEW named AS SELECT id, "text" AS kind FROM users;
  CREATE TRIGGER logged AFTER DELETE ON users BEGIN INSERT INTO log VALUES ("deleted"); END;
  ALTER TABLE users ADD state CHECK (state <> "bad"); CREATE INDEX active ON users (id) WHERE state = "on"`;
const TYPO =
  'CREATE TRIGGER purge AFTER UPDATE ON users BEGIN DELETE FROM "users" WHERE "gone" IS NOT NULL; END';
const FIRE = 'UPDATE users SET name = 1';
const PURGE = 'DELETE FROM "users" WHERE "gone" IS NOT NULL';

async function volumeWith(script: string) {
  const h = await CoreHarness.create();
  const c = h.connect();
  expect(h.script(c, script)).toBe(null);
  return { h, c, count: () => h.rows(h.connect(), 'SELECT count(*) FROM users')[0]?.[0] };
}

/** An imported file has text in double quotes, as a volume from before 0.11.0 may. */
async function importedWith(script: string) {
  using file = new DatabaseSync(':memory:', { enableDoubleQuotedStringLiterals: true });
  file.exec(script);
  const bytes = file.serialize();
  const { h, a: c } = await connectedToFile(bytes, {
    pages: bytes.length / 4_096,
    patches: { byOffset: new Map() },
    sqlite: NEWEST_SQLITE,
  });
  return { h, c, count: () => h.rows(h.connect(), 'SELECT count(*) FROM users')[0]?.[0] };
}

it.each([
  PURGE,
  'UPDATE users SET name = "gone"',
  'INSERT INTO users (name) VALUES ("gone")',
  'INSERT INTO users (name) SELECT "gone" FROM users',
  'INSERT INTO users VALUES (1, 1) ON CONFLICT DO UPDATE SET name = "gone"',
  'SELECT "gone" FROM users',
  'SELECT id FROM users ORDER BY "gone"',
  'DELETE FROM users RETURNING "gone"',
  'CREATE UNIQUE INDEX i ON users ("gone")',
  'CREATE UNIQUE INDEX i ON users (name) WHERE "gone" IS NULL',
  'CREATE TABLE t (a CHECK ("gone" > 0))',
  'CREATE TABLE t (a, b AS ("gone"))',
  'CREATE TABLE t AS SELECT "gone" FROM users',
])('fails, as on a file: %s', async (sql) => {
  const plain = new Database(':memory:');
  plain.exec(USERS);
  expect(() => plain.exec(sql)).toThrow('no such column: gone');
  plain.close();
  const { h, c, count } = await volumeWith(USERS);
  const error = { message: 'no such column: gone', nextStep: expect.stringContaining('single quotes') };
  expect([h.errorOf(c, sql), h.script(c, `SELECT 1; ${sql}; SELECT 2`)]).toMatchObject([error, error]);
  expect(count()).toBe(2n);
});

it.each([
  ['drops the column', (h: CoreHarness, c: number) => h.ok(c, 'COMMIT', 'ALTER TABLE users DROP gone')],
  ['rolls its addition back', (h: CoreHarness, c: number) => h.ok(c, 'ROLLBACK')],
])('fails in a cached statement after its connection %s', async (_, removeColumn) => {
  for (const schema of [USERS, `${USERS}; ${STORED}`]) {
    const { h, c, count } = await importedWith(schema);
    h.ok(c, 'BEGIN', 'ALTER TABLE users ADD gone', PURGE);
    removeColumn(h, c);
    expect([h.errorOf(c, PURGE)?.message, count()]).toEqual(['no such column: gone', 2n]);
  }
});

it('fails in a statement that has waited for the migration that dropped the column', async () => {
  const { h, c, count } = await volumeWith(
    `${USERS}; ALTER TABLE users ADD gone; BEGIN; ALTER TABLE users DROP gone`,
  );
  const waiting = h.start(h.connect(), { kind: 'script', sql: PURGE });
  h.turn();
  h.ok(c, 'COMMIT');
  h.finish(waiting);
  expect([h.output(waiting).done?.error?.message, count()]).toEqual(['no such column: gone', 2n]);
});

describe.each([
  ['a new volume', () => volumeWith(USERS)],
  ['an imported one', () => importedWith(`${USERS}; ${STORED}`)],
])('in the stored SQL of %s', (_, open) => {
  it.each([
    [TYPO, FIRE],
    [TYPO.replace('TRIGGER', 'TEMP TRIGGER'), FIRE],
    [`BEGIN; ${TYPO}; CREATE TABLE other (a)`, FIRE],
    [`${TYPO}; VACUUM; CREATE TABLE other (a)`, FIRE],
    [TYPO, 'ALTER TABLE users RENAME name TO title'],
    ['CREATE VIEW live AS SELECT * FROM users WHERE "gone" IS NOT NULL', 'SELECT * FROM live'],
    [
      'CREATE TABLE t (gone); CREATE VIEW v AS SELECT "gone" FROM t; DROP TABLE t; CREATE TABLE t (a)',
      'SELECT * FROM v',
    ],
  ])('fails, as on a file: %s', async (script, use) => {
    const plain = new Database(':memory:');
    plain.exec(`${USERS}; ${script}`);
    expect(() => plain.exec(use)).toThrow('no such column: gone');
    plain.close();
    const { h, c, count } = await open();
    expect(h.script(c, script)).toBe(null);
    for (const client of /TEMP|BEGIN;/.test(script) ? [c] : [c, h.connect(false, 'schema')])
      expect(h.errorOf(client, use)?.message).toContain('no such column: gone');
    expect(count()).toBe(2n);
  });

  it('stays a name for a schema change that has waited for it, and in a dump', async () => {
    const { h, c, count } = await open();
    h.ok(c, 'BEGIN', TYPO);
    const waiting = h.start(h.connect(), { kind: 'script', sql: 'CREATE TABLE other (a)' });
    h.turn();
    h.ok(c, 'COMMIT');
    h.finish(waiting);
    expect([h.errorOf(c, FIRE)?.message, count()]).toEqual(['no such column: gone', 2n]);
    expect(await dumpOf(h, c)).toContain(TYPO);
  });
});

describe('text in the definitions of an imported file', () => {
  const expectText = ({ h, c }: { h: CoreHarness; c: number }): void => {
    h.ok(c, 'INSERT INTO "users" ("id") VALUES (7)', 'DELETE FROM "users" WHERE "id" = 7');
    expect(h.rows(c, 'SELECT "kind" FROM "named" WHERE "id" = ?', 1n)).toEqual([['text']]);
    expect(h.rows(c, 'SELECT DISTINCT what FROM log')).toEqual([['deleted']]);
    expect(h.errorOf(c, `UPDATE "users" SET state = 'bad'`)?.code).toBe('SQLITE_CONSTRAINT');
    expect(h.errorOf(c, 'SELECT "gone" FROM named')?.message).toBe('no such column: gone');
  };

  it.each([
    'SELECT 1',
    'VACUUM "main"',
    'CREATE TABLE other (a); VACUUM',
    'BEGIN; CREATE TABLE other (a); ROLLBACK; VACUUM; VACUUM; VACUUM; VACUUM',
    'BEGIN; SAVEPOINT s; CREATE TABLE other (a); ROLLBACK TO s; DELETE FROM log; COMMIT',
    'BEGIN; SAVEPOINT s; CREATE TABLE other (a); ROLLBACK TO s; CREATE TABLE other (b); COMMIT',
    'ALTER TABLE "users" ALTER COLUMN "name" TO "name" DEFAULT 1; ALTER TABLE "users" DROP "name"',
  ])('stays text after %s', async (script) => {
    const { h, c } = await importedWith(`${USERS}; ${STORED}`);
    expect(h.script(c, script)).toBe(null);
    for (const client of [c, h.connect()]) expectText({ h, c: client });
  });

  it('stays text beside a view that cannot be resolved', async () => {
    const volume = await importedWith(`${USERS}; CREATE VIEW broken AS SELECT * FROM nowhere; ${STORED}`);
    volume.h.ok(volume.c, 'CREATE TABLE other (a)');
    expectText(volume);
  });

  it('is in single quotes in a dump, which also has the version of the schema', async () => {
    const { h, c } = await importedWith(`${USERS}; ${STORED}; PRAGMA user_version = -7`);
    const dump = await dumpOf(h, c);
    const loaded = await volumeWith(dump);
    expectText(loaded);
    expect(loaded.h.rows(loaded.c, 'PRAGMA user_version')).toEqual([[-7n]]);
    const plain = new Database(':memory:');
    plain.exec(dump);
    expect(plain.prepare('SELECT DISTINCT kind FROM named').raw().all()).toEqual([['text']]);
    plain.close();
  });

  it("stays text when a dump adds a virtual table's entry", async () => {
    const source = await volumeWith(
      `CREATE VIRTUAL TABLE "words" USING fts5(a, content = ''); INSERT INTO words VALUES ('x')`,
    );
    const volume = await importedWith(`${USERS}; ${STORED}`);
    expect(volume.h.script(volume.c, `${await dumpOf(source.h, source.c)} PRAGMA foreign_keys = ON`)).toBe(
      null,
    );
    expectText(volume);
    expect(volume.h.rows(volume.c, "SELECT rowid FROM words('x')")).toEqual([[1n]]);
  });

  it('costs a file without any no further change', async () => {
    const { h, c } = await importedWith('CREATE TABLE "users" ("id")');
    h.ok(c, 'CREATE TABLE IF NOT EXISTS "users" (id)');
    expect(h.cplsSubmitted).toHaveLength(1);
    h.ok(c, 'CREATE TABLE other (a)');
    expect([h.rows(c, 'PRAGMA schema_version'), h.rows(c, 'PRAGMA page_count')]).toEqual([[[2n]], [[3n]]]);
  });
});

it('fails in a mask', async () => {
  const masking = mask(USERS, `UPDATE users SET name = 'masked' WHERE "gone" IS NULL`);
  await expect(masking).rejects.toThrow('no such column: gone');
});

/** A double-quoted word that names no column. The oracle is a libSQL database. */
import Database from 'libsql';
import { expect, it } from 'vitest';
import { CoreHarness } from '../../../support/engine/core-harness.ts';
import { mask } from '../../../support/engine/masked-file.ts';

const USERS = 'CREATE TABLE users (id INTEGER PRIMARY KEY, name); INSERT INTO users VALUES (1, 2), (3, 4)';
/** SQLite looks at these words only when a statement uses the view or the trigger. ADD COLUMN never checks them. */
const STORED = `CREATE TABLE log (what); CREATE VIEW named AS SELECT id, "text" AS kind FROM users;
  CREATE TRIGGER logged AFTER DELETE ON users BEGIN INSERT INTO log VALUES ("deleted"); END;
  ALTER TABLE users ADD state CHECK (state <> "bad")`;
const PURGE = 'DELETE FROM "users" WHERE "gone" IS NOT NULL';

async function volumeWith(script: string) {
  const h = await CoreHarness.create();
  const c = h.connect();
  expect(h.script(c, script)).toBe(null);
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
    const { h, c, count } = await volumeWith(schema);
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

it('stays text in stored views, triggers and checks', async () => {
  const { h, c, count } = await volumeWith(`${USERS}; ${STORED}`);
  expect([h.errorOf(c, PURGE)?.message, h.errorOf(c, 'SELECT "gone" FROM named')?.message]).toEqual([
    'no such column: gone',
    'no such column: gone',
  ]);
  for (const change of ['SELECT 1', 'CREATE TABLE other (a)', 'VACUUM "main"']) {
    h.ok(c, change, 'INSERT INTO "users" ("id") VALUES (7)', 'DELETE FROM "users" WHERE "id" = 7');
    expect(h.rows(c, 'SELECT "kind" FROM "named" WHERE "id" = ?', 1n)).toEqual([['text']]);
  }
  expect([h.rows(c, 'SELECT DISTINCT what, count(*) FROM log'), count()]).toEqual([[['deleted', 3n]], 2n]);
  expect(h.errorOf(c, `UPDATE "users" SET state = 'bad'`)?.code).toBe('SQLITE_CONSTRAINT');
  const columns = 'SELECT c."name" FROM sqlite_schema s, pragma_table_info(s.name) c';
  expect(h.rows(h.connect(), columns).flat()).toContain('kind');
  h.ok(
    c,
    'ALTER TABLE "users" ALTER COLUMN "name" TO "name" DEFAULT 1',
    'ALTER TABLE "log" RENAME TO "events"',
    'ALTER TABLE "users" RENAME "name" TO "title"',
    'ALTER TABLE "users" DROP "title"',
  );
  expect(h.rows(c, 'SELECT kind FROM named')).toEqual([['text'], ['text']]);
});

it('fails in a mask', async () => {
  const masking = mask(USERS, `UPDATE users SET name = 'masked' WHERE "gone" IS NULL`);
  await expect(masking).rejects.toThrow('no such column: gone');
});

/** The applier on a real SQL thread, with changes that the decoder reads from blue's pages. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { runQueries } from '../../../../../../compute-node/engine/volume/queries.ts';
import type { FollowRequest } from '../../../../../../compute-node/features/deploy/api.ts';
import { Session, withWideningReach } from '../../../../../../compute-node/features/deploy/session.ts';
import { openEngine } from '../../../../../support/engine/open-engine.ts';
import type { FollowRules } from '../../../../../../src/register/deployment.ts';
import { testLimits } from '../../../../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../../../../support/engine/engine-worker.ts';
import { MemoryVolume } from '../../../../../support/engine/memory-volume.ts';
import { PlainDeployment } from '../../../../../support/features/deploy/plain-deployment.ts';

const USERS = 'CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT)';

/** Creates blue, and a green that has run the migration too. */
async function deployment(
  schema: string,
  migration: string,
  request: Partial<FollowRequest> = {},
  limits = testLimits,
) {
  const plain = await PlainDeployment.create(schema, migration);
  await plain.follow(request);
  const { blue } = plain;
  const accessFor = vi.fn(() => []);
  const green = await openEngine({
    external: { accessFor } as never,
    volume: new MemoryVolume(),
    workerUrl: engineWorkerUrl,
    limits,
  });
  onTestFinished(() => green.close());
  const client = await green.connect({ readonly: false });
  await client.runScript(`${schema}; ${migration}`, { consistency: 'strong' });
  const open = (): Promise<Session> =>
    Session.open(
      {
        ...{ live: blue, standby: green, targetSide: 'green', rules: plain.rules as FollowRules },
        ...{ names: { source: 'main', target: 'main-green' }, stream: 's' },
      },
      plain.spill,
    );
  let session = await open();
  const start = blue.end;
  return {
    green,
    accessFor,
    cursor: () => session.applier.readCursor(),
    /** Commits in blue, and applies everything since the stored cursor, as the follow loop does. */
    async step(...commits: readonly string[]): Promise<void> {
      await plain.write(...commits);
      await withWideningReach(async (reach) => {
        const cursor = (await session.applier.readCursor()) ?? start;
        await session
          .step(reach, (options) => blue.readChanges(cursor, options))
          .catch(async (error: unknown) => {
            await session.close();
            session = await open();
            throw error;
          });
      });
    },
    async rows(sql: string): Promise<string[]> {
      return ((await runQueries(client, [{ sql, args: [] }]))[0] ?? []).map((row) => row.join('|'));
    },
  };
}

it('commits a step and its cursor together, or neither', async () => {
  const { green, step, cursor, rows } = await deployment(USERS, 'CREATE UNIQUE INDEX one ON users (email)');
  const { commits } = green.status();
  await step("INSERT INTO users VALUES (1, 'a'), (2, 'b')");
  expect([green.status().commits - commits, (await cursor())?.lsn]).toEqual([1, 1]);
  await expect(step("DELETE FROM users WHERE id = 2; INSERT INTO users VALUES (3, 'a')")).rejects.toThrow();
  expect([await rows('SELECT id FROM users'), (await cursor())?.lsn]).toEqual([['1', '2'], 1]);
  await step("UPDATE users SET email = iif(id = 1, 'c', 'd')");
  await step("UPDATE users SET email = iif(id = 1, 'd', 'c')");
  expect(await rows('SELECT * FROM users')).toEqual(['1|d', '3|c']);
});

it('applies a step that takes longer than the transaction timeout', async () => {
  const limits = { ...testLimits, transactionTimeoutMs: 0 };
  const { step, rows } = await deployment(USERS, 'CREATE INDEX one ON users (email)', {}, limits);
  await step("INSERT INTO users VALUES (1, 'a')");
  expect(await rows('SELECT * FROM users')).toEqual(['1|a']);
});

it('halts at a new constraint that would replace a row, and at a row that green lacks', async () => {
  const { step, rows } = await deployment(
    `${USERS}; INSERT INTO users VALUES (1, 'a'), (9, 'z')`,
    `DROP TABLE users; CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT UNIQUE ON CONFLICT REPLACE);
     INSERT INTO users VALUES (1, 'a')`,
  );
  await expect(step("INSERT INTO users VALUES (2, 'a')")).rejects.toThrow(/id = 2 .*UNIQUE/);
  await expect(step('DELETE FROM users WHERE id > 1')).rejects.toThrow(/id = 9 matches 0 rows/);
  expect(await rows('SELECT * FROM users')).toEqual(['1|a']);
});

it("fires no cascade and none of blue's triggers, but keeps old and new indexes current", async () => {
  const { step, rows } = await deployment(
    `${USERS}; CREATE TABLE posts (user REFERENCES users ON DELETE CASCADE, body); CREATE TABLE audit (id);
     CREATE TRIGGER audited AFTER INSERT ON users BEGIN INSERT INTO audit VALUES (new.id); END;
     CREATE VIRTUAL TABLE old_index USING fts5(body, content = posts);
     CREATE TRIGGER indexed AFTER INSERT ON posts BEGIN INSERT INTO old_index (rowid, body) VALUES (new.rowid, new.body); END;
     INSERT INTO users VALUES (1, 'a'); INSERT INTO posts VALUES (1, 'first')`,
    `CREATE VIRTUAL TABLE search USING fts5(email); INSERT INTO search (rowid, email) SELECT * FROM users;
     CREATE TRIGGER added AFTER INSERT ON users BEGIN INSERT INTO search (rowid, email) VALUES (new.id, new.email); END;
     CREATE TRIGGER removed AFTER DELETE ON users BEGIN DELETE FROM search WHERE rowid = old.id; END`,
  );
  await step("UPDATE users SET email = 'b'; INSERT INTO posts (rowid, user, body) VALUES (70, 1, 'needle')");
  expect(await rows('SELECT rowid, body FROM posts')).toEqual(['1|first', '70|needle']);
  expect(await rows('SELECT * FROM audit')).toEqual(['1']);
  expect(await rows("SELECT rowid, email FROM search('a OR b')")).toEqual(['1|b']);
  expect(await rows("SELECT rowid, body FROM old_index('needle')")).toEqual(['70|needle']);
});

it('keeps the rowids of a rebuilt table to which a full-text index refers', async () => {
  const trigger = `CREATE TRIGGER indexed AFTER INSERT ON posts BEGIN
    INSERT INTO search (rowid, body) VALUES (new.rowid, new.body); END`;
  const { step, rows } = await deployment(
    `CREATE TABLE posts (slug TEXT PRIMARY KEY, body); CREATE VIRTUAL TABLE search USING fts5(body); ${trigger}`,
    `CREATE TABLE new (slug TEXT PRIMARY KEY, body NOT NULL); DROP TABLE posts; ALTER TABLE new RENAME TO posts;
     ${trigger}`,
  );
  await step("INSERT INTO posts (rowid, slug, body) VALUES (70, 'found', 'needle')");
  expect(await rows("SELECT slug FROM posts WHERE rowid IN (SELECT rowid FROM search('needle'))")).toEqual([
    'found',
  ]);
});

it("runs the actions of a foreign key in green's own table, also when two rows swap their keys", async () => {
  const { step, rows } = await deployment(
    "CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT UNIQUE); INSERT INTO users VALUES (1, 'a'), (2, 'b'), (3, 'c')",
    `CREATE TABLE rights (email REFERENCES users (email) ON DELETE CASCADE ON UPDATE CASCADE, user);
     INSERT INTO rights SELECT email, id FROM users`,
    { own: ['rights'] },
  );
  await step(
    "UPDATE users SET email = 'x' WHERE id = 1; UPDATE users SET email = 'a' WHERE id = 2; UPDATE users SET email = 'b' WHERE id = 1",
    'DELETE FROM users WHERE id = 3',
    "INSERT INTO users VALUES (3, 'c')",
  );
  expect(await rows('SELECT * FROM rights')).toEqual(['b|1', 'a|2']);
});

it('applies an update although a new trigger forbids deletes', async () => {
  const { step, rows } = await deployment(
    `${USERS}; INSERT INTO users VALUES (1, 'a')`,
    "CREATE TRIGGER kept BEFORE DELETE ON users BEGIN SELECT RAISE(ABORT, 'users are kept'); END",
  );
  await step("UPDATE users SET email = 'b'");
  expect(await rows('SELECT * FROM users')).toEqual(['1|b']);
});

it('cannot call models, whose results have already arrived from blue', async () => {
  const { accessFor } = await deployment(USERS, 'SELECT 1');
  // The one call is for the client that migrated green.
  expect(accessFor).toHaveBeenCalledOnce();
});

it('raises a counter whose rows are already gone, and never lowers one', async () => {
  const tables = ['a', 'b'].map((name) => `CREATE TABLE ${name} (id INTEGER PRIMARY KEY AUTOINCREMENT)`);
  const { step, rows } = await deployment(tables.join(';'), 'INSERT INTO b VALUES (50); DELETE FROM b');
  await step('INSERT INTO a VALUES (7); INSERT INTO b VALUES (7); DELETE FROM a; DELETE FROM b');
  expect(await rows('SELECT * FROM sqlite_sequence ORDER BY name')).toEqual(['a|7', 'b|50']);
});

it("halts at a change of blue's schema or version, and at a write to green's own table, but not at statistics", async () => {
  const { step, rows } = await deployment(`${USERS}; CREATE TABLE versions (v)`, 'SELECT 1', {
    own: ['versions'],
  });
  for (const [change, reason, undo] of [
    ['CREATE TABLE late (v)', /table 'late' was created/, 'DROP TABLE late'],
    ['ALTER TABLE users ADD late', /table 'users' was altered/, 'ALTER TABLE users DROP late'],
    ['PRAGMA user_version = 2', /user_version was set/, 'PRAGMA user_version = 0'],
    ['INSERT INTO versions VALUES (3)', /'versions' is green's own/, 'DELETE FROM versions'],
  ] as const) {
    await expect(step(change)).rejects.toThrow(reason);
    await step(undo);
  }
  await step("INSERT INTO users VALUES (1, 'a'); ANALYZE; VACUUM");
  expect(await rows('SELECT * FROM users')).toEqual(['1|a']);
});

it('ignores the case of ASCII letters in names, and of no others, as SQLite does', async () => {
  const { step, rows } = await deployment(
    'CREATE TABLE "É" (id INTEGER PRIMARY KEY, "Ü", "ü"); CREATE TABLE "é" (id INTEGER PRIMARY KEY, v)',
    'ALTER TABLE "é" RENAME COLUMN v TO V',
  );
  await step(`INSERT INTO "É" VALUES (1, 'upper', 'lower'); INSERT INTO "é" VALUES (2, 'other')`);
  expect([await rows('SELECT * FROM "É"'), await rows('SELECT * FROM "é"')]).toEqual([
    ['1|upper|lower'],
    ['2|other'],
  ]);
});

it("runs a new trigger's check that reads a column named ignore", async () => {
  const { step } = await deployment(
    'CREATE TABLE rules (id INTEGER PRIMARY KEY, ignore)',
    "CREATE TRIGGER checked BEFORE INSERT ON rules BEGIN SELECT RAISE(ABORT, 'not allowed') WHERE new.ignore; END",
  );
  await expect(step('INSERT INTO rules VALUES (1, 1)')).rejects.toThrow('not allowed');
});

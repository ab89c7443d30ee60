/** `migrate --online` on plain volumes: what its analysis refuses, declares and leaves out, with SQLite as the oracle. */
import { expect, it } from 'vitest';
import { readFolder } from '../../../../client/migrate/folder.ts';
import { migrateOnline, type OnlineOptions } from '../../../../client/migrate/online/online.ts';
import { NeedsMap } from '../../../../client/migrate/online/refusal.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { contentsOf, differences, withoutJournals } from '../../../migrations/contents.ts';
import { folderWith } from '../../../support/migration-folder.ts';
import { databaseFrom } from '../../../support/plain-merge.ts';
import { PlainOnline, type Stage } from '../../../support/plain-online.ts';

const BASE = `
  CREATE TABLE user (id INTEGER PRIMARY KEY, name TEXT, price, admin DEFAULT 0, shout AS (upper(name)));
  CREATE TABLE post (id INTEGER PRIMARY KEY, user REFERENCES user ON DELETE CASCADE, "end" TEXT);
  CREATE TABLE setting (key TEXT PRIMARY KEY, value);
  INSERT INTO user VALUES (1, 'ana', 2, 1), (2, 'bo', 3, 0); INSERT INTO post VALUES (1, 1, 'hello');`;
const WRITES = `INSERT INTO user VALUES (3, 'cy', -4, 1), (4, NULL, NULL, 0); UPDATE user SET admin = 0 WHERE id = 1;
  INSERT INTO post VALUES (2, 3, NULL); INSERT INTO setting VALUES ('theme', 'dark');`;

async function prepare(sql: string, stage: Stage = 'switch', base = '') {
  const database = await databaseFrom(null, BASE + base);
  const volume = new PlainOnline(database.bytes());
  database.close();
  volume.writesBefore = (now) => (now === stage ? [WRITES] : []);
  const folder = await readFolder(folderWith({ '1_change.sql': sql }));
  const notices: string[] = [];
  const run = (options: OnlineOptions = {}) =>
    migrateOnline(volume, folder, options, { onNotice: (text) => void notices.push(text) });
  const refusal = (options: OnlineOptions = {}) =>
    run(options).then(
      () => expect.fail('it was not refused'),
      (error: NeedsMap) => error,
    );
  const expectOracle = async () => {
    const sides = [
      await databaseFrom(null, BASE + base + WRITES + sql),
      await databaseFrom(volume.live.file, ''),
    ];
    const [expected, actual] = sides.map((side) => withoutJournals(contentsOf(side)));
    for (const side of sides) side.close();
    expect(differences(expected!, actual!)).toEqual([]);
  };
  return { volume, notices, run, refusal, expectOracle };
}

it.each([
  `CREATE TABLE n (id INTEGER PRIMARY KEY, text TEXT, user, extra DEFAULT 7);
   INSERT INTO n (user, id, text, extra) SELECT p.user, p.id, "end" body, 7 FROM post AS p ORDER BY 1;
   DROP TABLE post; ALTER TABLE n RENAME TO post`,
  `CREATE TEMP TABLE saved AS SELECT * FROM setting; DROP TABLE setting;
   CREATE TABLE setting (value TEXT PRIMARY KEY, key); INSERT INTO setting SELECT * FROM saved`,
  'ALTER TABLE post RENAME TO article; ALTER TABLE article RENAME "end" TO body; ALTER TABLE user DROP price',
  `CREATE TABLE plan (name); INSERT INTO plan VALUES ('free'); UPDATE plan SET name = upper(name);
   INSERT INTO setting SELECT name, 1 FROM plan; PRAGMA user_version = 4`,
  `CREATE VIRTUAL TABLE search USING fts5(name, content=user, content_rowid=id);
   INSERT INTO search (search) VALUES ('rebuild')`,
])('needs no option, and keeps a way back: %s', async (sql) => {
  const { run, expectOracle, notices } = await prepare(sql);
  expect((await run())?.rollbackObstacle).toBe(null);
  expect(notices).toEqual([]);
  await expectOracle();
});

it.each([
  ['UPDATE user SET price = price * 100', 'SELECT *, price * 100 AS price FROM user'],
  // It changes no row that exists before the switch.
  [
    'UPDATE user SET price = 0 WHERE price < 0',
    'SELECT *, CASE WHEN price < 0 THEN 0 ELSE price END AS price FROM user',
  ],
  ['DELETE FROM post WHERE "end" IS NULL', 'SELECT * FROM post WHERE ("end" IS NULL) IS NOT TRUE'],
  [
    'ALTER TABLE user RENAME price TO cents; UPDATE user SET (cents, admin) = (admin + 1, user.cents); UPDATE user SET cents = cents * 2',
    'SELECT *, (admin + 1) * 2 AS cents, price AS admin FROM user',
  ],
  [
    'CREATE TABLE role (user INTEGER PRIMARY KEY, title); INSERT INTO role SELECT rowid, shout FROM user WHERE admin',
    'SELECT id AS user, upper(name) AS title FROM user WHERE admin',
  ],
  [
    'CREATE TABLE old (key TEXT PRIMARY KEY, value); INSERT INTO old SELECT * FROM setting',
    'SELECT "key", value FROM setting',
  ],
  [
    `CREATE TABLE n (key TEXT PRIMARY KEY, value, kind); INSERT INTO n SELECT "key", "value", "kind" FROM setting;
     DROP TABLE setting; ALTER TABLE n RENAME TO setting`,
    "SELECT *, 'kind' AS kind FROM setting",
  ],
])('refuses before any work, and prints a map that is right: %s', async (sql, map) => {
  const { volume, run, refusal, expectOracle } = await prepare(`-- A comment\n${sql}`);
  volume.create = () => expect.fail('a deployment was begun');
  const { gaps, message } = await refusal();
  expect(message).toMatch(/1_change\.sql:2: the statement computes/);
  expect(gaps.map((gap) => gap.map)).toEqual([map]);
  volume.create = PlainOnline.prototype.create;
  await run({ maps: { [gaps[0]!.table]: map } });
  await expectOracle();
});

it.each([
  ['UPDATE user SET price = (SELECT count(*) FROM post)', 'has a subquery'],
  ['UPDATE user SET name = "end" FROM post WHERE post.user = user.id', 'lets one row depend on other rows'],
  [
    'CREATE TABLE n (x); INSERT INTO n SELECT 1 FROM user JOIN user AS other USING (name)',
    'one row of one table',
  ],
  ['CREATE TABLE n AS SELECT max(price) AS x FROM user', 'aggregates rows'],
  [
    'CREATE TABLE n (id INTEGER PRIMARY KEY, x); INSERT INTO n (x) SELECT name FROM user',
    'lets SQLite number',
  ],
  ['PRAGMA foreign_keys = ON; DELETE FROM user WHERE price < 0', "table 'post', because .* a foreign key"],
  ['PRAGMA foreign_keys = ON; DROP TABLE user', "table 'post', because .* a foreign key"],
  ["INSERT INTO setting VALUES ('theme', 1) ON CONFLICT DO UPDATE SET value = 1", 'ON CONFLICT'],
  ["INSERT INTO setting SELECT 'a', 1 WHERE NOT EXISTS (SELECT 1 FROM setting)", 'depend on other rows'],
  ["DELETE FROM post WHERE id < unixepoch('now')", 'random numbers or the clock'],
  [
    'ALTER TABLE user ADD a; ALTER TABLE user ADD b; UPDATE user SET a = random(); UPDATE user SET b = a',
    'more than one column',
  ],
  [
    'CREATE VIRTUAL TABLE search USING fts5(name); INSERT INTO search SELECT name FROM user',
    'no trigger keeps',
  ],
  [
    `CREATE TABLE log (x); CREATE TRIGGER audit AFTER UPDATE ON user BEGIN INSERT INTO log VALUES (1); END;
     UPDATE user SET price = 0 WHERE price < 0`,
    "table 'log', because .* the trigger 'audit'",
  ],
  [
    `CREATE VIRTUAL TABLE search USING fts5(name); INSERT INTO search (rowid, name) SELECT id, name FROM user;
     CREATE TRIGGER added AFTER INSERT ON user BEGIN INSERT INTO search (rowid, name) VALUES (new.id, new.name); END`,
    'no trigger keeps it current when a row is deleted',
  ],
])('says that no map can express: %s', async (sql, reason) => {
  const error = await (await prepare(sql)).refusal();
  expect(error.isMappable).toBe(false);
  expect(error.message).toMatch(new RegExp(`no map can express.*${reason}`));
});

it('refuses a map that leaves out a statement, an invalid one, and a false declaration', async () => {
  const { volume, refusal } = await prepare(
    'UPDATE user SET price = 1; DELETE FROM user WHERE price > 9; ALTER TABLE post RENAME user TO author',
  );
  volume.create = () => expect.fail('a deployment was begun');
  const refused = async (map: string, more = {}) => (await refusal({ maps: { user: map }, ...more })).message;
  expect(await refused('SELECT * FROM user WHERE 1')).toMatch(
    /column 'price' of table 'user', and its map does not/,
  );
  expect(await refused('SELECT *, 1 AS price FROM user')).toMatch(
    /the rows of table 'user', and its map does not/,
  );
  expect(await refused('SELECT *, cost AS price FROM user WHERE 1')).toMatch(/no such column: cost/);
  expect(await refused('SELECT *, 1 AS price FROM user WHERE 1', { drops: ['post.user'] })).toMatch(
    /contradicts/,
  );
});

it('finds by replay a map that is right only for the old rows, and an own table that is stale', async () => {
  const mapped = await prepare('UPDATE user SET price = abs(price)', 'replay');
  expect(
    (await mapped.refusal({ maps: { user: 'SELECT *, price + 0 AS price FROM user' } })).message,
  ).toMatch("table 'user': the row with id = 3 has price = -4, but 4 in the replay");
  expect(mapped.volume.deployment).toBe(null);
  const owned = await prepare('CREATE TABLE role AS SELECT id FROM user WHERE admin', 'replay');
  expect((await owned.refusal({ own: ['role'] })).message).toMatch('a row with id = 1 is not in the replay');
  expect(owned.notices).toEqual([expect.stringMatching(/'role' is green's own.*writes to 'user' between/)]);
});

it('warns of seeds that SQLite numbers, and refuses those of a table without a key', async () => {
  const numbered = await prepare("INSERT INTO user (name) VALUES ('root')");
  expect((await numbered.refusal()).code).toBe('DEPLOYMENT_HALTED');
  expect(numbered.notices).toEqual([expect.stringContaining("'user' gets rows that SQLite numbers")]);
  const keyless = await prepare('INSERT INTO bag VALUES (1)', 'switch', 'CREATE TABLE bag (x);');
  expect((await keyless.refusal()).message).toMatch(/1_change\.sql:1: no map can express.*no primary key/);
});

it('keeps the deployment, and reports no dropped volume, if another command drops its clone', async () => {
  const { volume, refusal } = await prepare('CREATE TABLE more (x)');
  volume.verify = () => Promise.reject(new TidemarkError('VOLUME_NOT_FOUND', 'no such clone'));
  expect(await refusal()).toMatchObject({
    code: 'DEPLOYMENT_NOT_READY',
    nextStep: expect.stringContaining('again'),
  });
  expect(volume.deployment).not.toBe(null);
});

it.each([false, true])(
  'shows the advice of a refused switch only if green is verified: %s',
  async (hasPassed) => {
    const { volume, refusal } = await prepare('CREATE TABLE more (x)');
    volume.switch = async () => {
      const status = (await volume.status())!;
      volume.status = async () => ({ ...status, verification: { ...status.verification!, hasPassed } });
      throw new TidemarkError('DEPLOYMENT_NOT_READY', 'not ready', { nextStep: 'Any words.' });
    };
    expect((await refusal()).nextStep).toMatch(
      hasPassed ? /^Any words\. Run the command/ : /^Run the command/,
    );
  },
);

it('advises to pass a missing map back to this command', async () => {
  const { run, notices } = await prepare('UPDATE setting SET value = upper(value)');
  await run({ maps: { setting: 'SELECT key, upper(value) AS value FROM setting' } });
  expect(notices.join()).toMatch(
    /A rollback would discard.*Pass --map-back .* to this command, with a value/,
  );
});

it('leaves out and lists what is random or the time, also after a copy', async () => {
  const { run, volume } = await prepare(
    `ALTER TABLE post ADD uid; UPDATE post SET uid = hex(randomblob(8));
     CREATE TABLE seed (name, made DEFAULT (random()), at); INSERT INTO seed (name, at) VALUES ('a', datetime('now'));
     CREATE TABLE copy AS SELECT name, made + 1 AS next, date('2020-01-01') AS day FROM seed`,
    'replay',
  );
  const result = await run({ maps: { post: 'SELECT *, hex(randomblob(8)) AS uid FROM post' } });
  expect(result?.verification?.uncompared.map(({ table, column }) => `${table}.${column}`)).toEqual([
    ...['post.uid', 'seed.made', 'seed.at', 'copy.next', '_tidemark_migrations.applied_at'],
  ]);
  expect(await volume.deployment?.rows('SELECT count(DISTINCT uid) FROM post')).toEqual(['2']);
});

it("names the line of a statement that fails, and knows libSQL's ALTER COLUMN", async () => {
  const { refusal } = await prepare(
    'ALTER TABLE user ALTER COLUMN price TO price DEFAULT 1;\nUPDATE user SET cost = 1',
  );
  const error = await refusal();
  expect(error).not.toBeInstanceOf(NeedsMap);
  expect(error.message).toMatch(/1_change\.sql:2: no such column: cost/);
});

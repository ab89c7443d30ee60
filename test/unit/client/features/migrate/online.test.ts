/** `migrate --online` on plain volumes: what it follows, gives up and leaves out, with SQLite as the oracle. */
import { expect, it, vi } from 'vitest';
import { readFolder } from '../../../../../client/features/migrate/folder.ts';
import { migrateOnline, type OnlineOptions } from '../../../../../client/features/migrate/online/online.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { ONLINE_MARK } from '../../../../../compute-node/features/deploy/plan/old-online-mark.ts';
import { contentsOf, differences, withoutJournals } from '../../../../migrations/contents.ts';
import { folderWith } from '../../../../support/features/migrate/migration-folder.ts';
import { databaseFrom } from '../../../../support/features/diff/plain-merge.ts';
import { PlainOnline, type Stage } from '../../../../support/features/migrate/plain-online.ts';

const BASE = `
  CREATE TABLE user (id INTEGER PRIMARY KEY, name TEXT, price, admin DEFAULT 0, shout AS (upper(name)));
  CREATE TABLE post (id INTEGER PRIMARY KEY, user REFERENCES user ON DELETE CASCADE, "end" TEXT);
  CREATE TABLE setting (key TEXT PRIMARY KEY, value);
  INSERT INTO user VALUES (1, 'ana', 2, 1), (2, 'bo', 3, 0); INSERT INTO post VALUES (1, 1, 'hello');`;
const WRITES = `INSERT INTO user VALUES (3, 'cy', -4, 1), (4, NULL, NULL, 0); UPDATE user SET admin = 0 WHERE id = 1;
  INSERT INTO post VALUES (2, 3, NULL); INSERT INTO setting VALUES ('theme', 'dark');`;

async function prepare(sql: string, stage: Stage = 'switch', base = '', writes = WRITES) {
  const database = await databaseFrom(null, BASE + base);
  const volume = new PlainOnline(database.bytes());
  database.close();
  const waiting = [writes];
  volume.writesBefore = (now) => (now === stage ? waiting.splice(0) : []);
  const folder = await readFolder(folderWith({ '1_change.sql': sql }));
  const notices: string[] = [];
  const run = (options: OnlineOptions = {}) =>
    migrateOnline(volume, folder, options, { onNotice: (text) => void notices.push(text) });
  const refusal = (options: OnlineOptions = {}) =>
    run(options).then(
      () => expect.fail('it was not refused'),
      (error: TidemarkError) => error,
    );
  const expectOracle = async () => {
    const sides = [
      await databaseFrom(null, `${BASE}${base}${writes};${sql}`),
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

const rebuild = (table: string, columns: string, results = '*') =>
  `CREATE TABLE n (${columns}); INSERT INTO n SELECT ${results} FROM ${table}; DROP TABLE ${table};
   ALTER TABLE n RENAME TO ${table};`;
const SEARCH = `CREATE VIRTUAL TABLE search USING fts5(name);
  CREATE TRIGGER added AFTER INSERT ON user BEGIN INSERT INTO search (rowid, name) VALUES (new.id, new.name); END;
  CREATE TRIGGER gone AFTER DELETE ON user BEGIN DELETE FROM search WHERE rowid = old.id; END;`.replaceAll(
  '\n',
  '',
);
const BAG = 'CREATE TABLE bag (x); INSERT INTO bag VALUES (1), (1), (2);';
const BAG_WRITES = 'INSERT INTO bag VALUES (2), (7); UPDATE bag SET x = 2 WHERE rowid = 1';

it.each<[sql: string, base?: string, writes?: string]>([
  ['UPDATE main.user SET price = main.user.price * 100'],
  [
    `${rebuild('post', 'id INTEGER PRIMARY KEY AUTOINCREMENT, user, body')} DELETE FROM post WHERE body IS NULL`,
  ],
  ['DELETE FROM post WHERE "end" IS NULL'],
  [
    'ALTER TABLE user RENAME price TO cents; UPDATE user SET (cents, admin) = (admin + 1, user.cents); UPDATE user SET cents = cents * 2',
  ],
  [
    'CREATE TABLE role (user INTEGER PRIMARY KEY, title); INSERT INTO role SELECT rowid, shout FROM user WHERE admin',
  ],
  ['CREATE TABLE role AS SELECT name, price + 1 AS next FROM user WHERE NOT admin'],
  [rebuild('setting', 'key TEXT PRIMARY KEY, value, kind', '"key", "value", "plain"')],
  [
    'ALTER TABLE post ADD n INTEGER; ALTER TABLE post ADD bulk; UPDATE post SET n = "end"; UPDATE post SET bulk = n >= 20',
    '',
    "INSERT INTO post VALUES (2, 1, '3'), (3, 1, '100')",
  ],
  [
    `${rebuild('setting', 'key TEXT PRIMARY KEY, value COLLATE NOCASE')} UPDATE setting SET value = 1 WHERE value = 'DARK'`,
  ],
  [
    rebuild('setting', 'key TEXT PRIMARY KEY, value INT') +
      rebuild('setting', 'key TEXT PRIMARY KEY, value TEXT'),
    '',
    "INSERT INTO setting VALUES ('agent', '007')",
  ],
  [
    `ALTER TABLE setting ADD kind DEFAULT 'old'; ${rebuild('setting', "key TEXT PRIMARY KEY, value, kind DEFAULT 'new'")}`,
  ],
  [
    "DELETE FROM setting WHERE key = 'theme'; INSERT INTO setting VALUES ('theme', 'a'); UPDATE setting SET value = value || '!'",
  ],
  ['UPDATE user SET admin = (SELECT sum(value) FROM json_each(json_array(user.id, price)))'],
  [
    "INSERT INTO user (id, name) VALUES (90, 'root')",
    `${SEARCH} INSERT INTO search (rowid, name) SELECT id, name FROM user;`,
  ],
  [
    'CREATE TABLE a (id INTEGER PRIMARY KEY); INSERT INTO a DEFAULT VALUES; CREATE TABLE b AS SELECT last_insert_rowid() AS a',
  ],
  ['UPDATE setting SET key = upper(trim(key))'],
  ["INSERT OR IGNORE INTO user (id, name) VALUES (1, 'root'), (9, 'guest')"],
  ['PRAGMA secure_delete = ON; SELECT count(*) FROM user WHERE price < 0'],
  [
    'ALTER TABLE user ADD a REAL DEFAULT -1; ALTER TABLE user ADD b TEXT DEFAULT "x"; ALTER TABLE user ADD c BOOLEAN NOT NULL DEFAULT false',
  ],
  [
    'CREATE TABLE n (id INTEGER PRIMARY KEY, name NOT NULL); INSERT OR IGNORE INTO n SELECT id, name FROM user',
  ],
  [
    'ALTER TABLE post ADD editor DEFAULT 2 REFERENCES user ON DELETE SET NULL',
    '',
    "REPLACE INTO user VALUES (2, 'new', 0, 0)",
  ],
  [
    rebuild('bag', 'x'),
    `${BAG} INSERT INTO bag VALUES (1.0); DELETE FROM bag WHERE rowid = 1;`,
    "DELETE FROM bag WHERE typeof(x) = 'real'",
  ],
  ['ALTER TABLE user ADD slug; CREATE UNIQUE INDEX slugs ON user (slug); UPDATE user SET slug = name || id'],
  ['UPDATE bag SET x = x * 10 + rowid', BAG, BAG_WRITES],
  ['DELETE FROM bag WHERE x = 1; INSERT INTO bag VALUES (2), (3)', BAG, BAG_WRITES],
  [`${SEARCH} INSERT INTO search (rowid, name) SELECT id, name FROM user`],
  [
    'CREATE TABLE badge (user REFERENCES user ON DELETE CASCADE); INSERT INTO badge VALUES (2)',
    '',
    "REPLACE INTO user VALUES (2, 'new', 0, 0)",
  ],
])("gives late rows SQLite's values without a map: %s", async (sql, base, writes) => {
  const { run, expectOracle, volume } = await prepare(sql, 'switch', base, writes);
  await run();
  expect(volume.deployment?.rules?.online?.unproven ?? []).toEqual([]);
  await expectOracle();
});

it.each([
  ["INSERT OR IGNORE INTO tag VALUES ('a', 'one'), ('b', 'two')", ''],
  ["INSERT INTO tag (code, label) VALUES ('b', 'one') ON CONFLICT DO NOTHING", 'WITHOUT ROWID'],
  [
    "REPLACE INTO tag VALUES ('a', 'ONE'); REPLACE INTO tag VALUES ('b', 'two'); UPDATE tag SET code = upper(code)",
    '',
  ],
])('follows all rows but those that collide with a constant row: %s', async (sql, options) => {
  const base = `CREATE TABLE tag (code PRIMARY KEY, label) ${options}; CREATE UNIQUE INDEX labels ON tag (lower(label));
    INSERT INTO tag VALUES ('a', 'ONE'), ('x', 'x');`;
  const others = "INSERT INTO tag VALUES ('y', 'y'), ('z', 'z'); UPDATE tag SET label = 1 WHERE code = 'x'";
  const { run, notices, expectOracle } = await prepare(sql, 'switch', base, others);
  await run();
  expect(notices.join()).not.toMatch('may fail');
  await expectOracle();
  for (const write of ['DELETE FROM tag', "UPDATE tag SET label = 2 WHERE code = 'a'"])
    expect((await (await prepare(sql, 'switch', base, write)).refusal()).message).toMatch(
      "code = 'a' fails in the migration",
    );
});

it('does not let a possible copy change the rows that arrive after the replay', async () => {
  const { volume } = await prepare('');
  const sql = "UPDATE setting SET value = value || '!'";
  const folder = await readFolder(folderWith({ '1_a.sql': sql, '2_a.sql': sql }));
  await expect(migrateOnline(volume, folder, {})).rejects.toThrow(/repeats an earlier migration/);
});

it('refuses ROLLBACK TO before it begins', async () => {
  const { volume, refusal } = await prepare(
    'SAVEPOINT s; UPDATE user SET price = 0; ROLLBACK TO s; RELEASE s',
  );
  expect((await refusal()).message).toContain('1_change.sql:1: a deployment cannot follow ROLLBACK TO');
  expect(volume.deployment).toBe(null);
});

it('notices a late reference to a row that a constant row replaces', async () => {
  const { refusal } = await prepare(
    "REPLACE INTO user (id, name) VALUES (9, 'bo')",
    'switch',
    'CREATE UNIQUE INDEX names ON user (name);',
    'INSERT INTO post VALUES (2, 2, 2)',
  );
  expect((await refusal()).message).toMatch('foreign key');
});

const COUNTED = 'CREATE TABLE bill (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO bill VALUES (1);';

it.each<[sql: string, reason: string, base?: string, writes?: string]>([
  ['UPDATE user SET price = (SELECT count(*) FROM user)', "has a subquery, and table 'user'"],
  ['UPDATE user SET name = "end" FROM post WHERE post.user = user.id', 'lets one row depend on other rows'],
  [
    'CREATE TABLE n (x); INSERT INTO n SELECT 1 FROM user JOIN user AS other USING (name)',
    'one row of one table',
  ],
  ['CREATE TABLE n AS SELECT min(price) AS x FROM user', 'aggregates rows'],
  ['CREATE TABLE n AS SELECT (row_number() OVER ()) AS x FROM user', 'aggregates rows'],
  ['CREATE VIEW v AS SELECT count(*) AS x FROM post; CREATE TABLE n AS SELECT x FROM v', "table 'post'"],
  [
    'CREATE TABLE n (id INTEGER PRIMARY KEY, x); INSERT INTO n (x) SELECT name FROM user',
    'lets SQLite number',
  ],
  ["INSERT INTO user (name) VALUES ('root')", 'lets SQLite number', '', 'DELETE FROM user WHERE id = 2'],
  [
    'PRAGMA foreign_keys = ON; DELETE FROM user WHERE id = 2; ALTER TABLE post DROP user',
    'a foreign key',
    '',
    'INSERT INTO post VALUES (2, 2, 2)',
  ],
  ['PRAGMA foreign_keys = ON; DROP TABLE user; ALTER TABLE post DROP user', 'a foreign key'],
  [
    "INSERT INTO setting VALUES ('a', 2) ON CONFLICT DO UPDATE SET value = 3",
    'conflict clause',
    "INSERT INTO setting VALUES ('a', 1);",
    'UPDATE setting SET value = 2',
  ],
  [
    'CREATE TABLE n (x UNIQUE); INSERT OR IGNORE INTO n SELECT x FROM bag',
    'conflict clause',
    BAG,
    'DELETE FROM bag WHERE rowid = 1',
  ],
  ['CREATE TABLE n AS SELECT (first_value(price) OVER ()) AS x FROM user', 'aggregates rows'],
  [
    'ALTER TABLE post ADD fee TEXT DEFAULT 99999999999999999999',
    "'9{20}' in old rows, but '1.0e.20' in new ones",
  ],
  ['ALTER TABLE setting ADD n DEFAULT (1 + 1)', 'only to an empty table'],
  ['ALTER TABLE setting ADD n AS (value) STORED', 'only to an empty table'],
  ['ALTER TABLE setting ADD n NOT NULL; ALTER TABLE setting DROP n', 'only to an empty table'],
  ['DELETE FROM setting WHERE json(value); DROP TABLE setting', 'then discards'],
  [
    'INSERT INTO tag VALUES (1)',
    'definition has a conflict clause',
    'CREATE TABLE tag (x PRIMARY KEY ON CONFLICT IGNORE); INSERT INTO tag VALUES (1);',
    'DELETE FROM tag',
  ],
  ["INSERT INTO setting SELECT 'a', 1 WHERE NOT EXISTS (SELECT 1 FROM setting)", "table 'setting'"],
  ['DELETE FROM post WHERE id < unixepoch()', 'random numbers or the clock'],
  [
    'CREATE TEMP TABLE guard (n CHECK (n = 0)); INSERT INTO guard SELECT count(*) FROM user WHERE price < 0; DROP TABLE guard; ALTER TABLE user DROP price',
    'aggregates rows',
  ],
  ['CREATE TEMP TABLE guard (n CHECK (n > 0)); INSERT INTO guard SELECT price FROM user', 'then discards'],
  [
    'PRAGMA foreign_keys = ON; DELETE FROM user WHERE id = 2; DROP TABLE debt',
    "foreign key of 'debt'",
    'DROP TABLE post; CREATE TABLE debt (user REFERENCES user);',
    'INSERT INTO debt VALUES (2)',
  ],
  [
    'PRAGMA foreign_keys = ON; DELETE FROM user WHERE id = 2; INSERT INTO user (id) VALUES (2); PRAGMA foreign_keys = OFF',
    'may need a cascade',
    '',
    'INSERT INTO post VALUES (2, 2, 2)',
  ],
  [
    'PRAGMA foreign_keys = ON; DELETE FROM user WHERE id = 2; INSERT INTO user (id) VALUES (2)',
    "foreign key of 'debt'",
    'DROP TABLE post; CREATE TABLE debt (user REFERENCES user);',
    'INSERT INTO debt VALUES (2)',
  ],
  ['SELECT json(value) FROM setting', 'is a query'],
  ['CREATE UNIQUE INDEX once ON user (admin); DROP INDEX once', 'index or key'],
  [
    'CREATE UNIQUE INDEX once ON user (admin); DELETE FROM user WHERE id > 2',
    'index or key',
    '',
    'INSERT INTO user (id) VALUES (3)',
  ],
  ['UPDATE post SET id = id + 1', 'changes unique values'],
  [
    'CREATE TABLE n AS SELECT seq FROM sqlite_sequence',
    "sqlite_sequence, and table 'bill'",
    COUNTED,
    'BEGIN; INSERT INTO bill VALUES (2); DELETE FROM bill WHERE id = 2; COMMIT',
  ],
  ['CREATE TABLE n (x); UPDATE user SET price = 1; INSERT INTO n VALUES (changes())', 'calls changes'],
  ["PRAGMA case_sensitive_like = ON; UPDATE setting SET value = value LIKE 'D%'", 'what other statements do'],
  [
    'CREATE TABLE n AS SELECT x FROM bag; UPDATE n SET x = rowid',
    'reads rowids',
    BAG,
    'INSERT INTO bag VALUES (9)',
  ],
  [
    'CREATE TABLE log (x); CREATE TRIGGER audit AFTER UPDATE ON user BEGIN INSERT INTO log VALUES (1); END; UPDATE user SET price = 0 WHERE price < 0',
    "the trigger 'audit'",
  ],
  [
    'CREATE TRIGGER never BEFORE DELETE ON setting BEGIN SELECT RAISE(IGNORE); END; DELETE FROM setting',
    "the trigger 'never'",
  ],
  [
    'CREATE VIRTUAL TABLE search USING fts5(name); INSERT INTO search SELECT name FROM user',
    "the index 'search'",
  ],
  [
    `${SEARCH} INSERT INTO search (rowid, name) SELECT id, name FROM user WHERE price > 0`,
    "the index 'search'",
  ],
  [
    'CREATE TABLE n AS SELECT body FROM notes',
    "table 'notes'",
    'CREATE VIRTUAL TABLE notes USING fts5(body);',
    "INSERT INTO notes VALUES ('fox')",
  ],
])('gives up the switch after a late write to an input of: %s', async (sql, reason, base, writes) => {
  const { volume, refusal } = await prepare(`-- A comment\n${sql}`, 'switch', base, writes);
  const { message, nextStep } = await refusal();
  expect(message).toMatch(
    new RegExp(`1_change\\.sql:2: the statement .*${reason}.* the switch was given up`),
  );
  expect(nextStep).toMatch(/while nothing writes to .* without --online/);
  expect(volume.deployment).toBe(null);
});

it.each([
  ["INSERT OR REPLACE INTO setting VALUES ('engine', 'v2')", 'switch', 'DELETE FROM post', 1],
  ['SELECT json(price) FROM user', 'replay', WRITES, 1],
  ['SELECT json(price) FROM user', 'switch', WRITES, 2],
] as const)(
  'applies what a replay has checked on the last rows: %s, %s',
  async (sql, stage, writes, replays) => {
    const { run, expectOracle, volume } = await prepare(
      sql,
      stage,
      "INSERT INTO setting VALUES ('engine', 'v1');",
      writes,
    );
    const verify = vi.spyOn(volume, 'verify');
    await run();
    expect(verify).toHaveBeenCalledTimes(replays);
    await expectOracle();
  },
);

it.each([
  ['ALTER TABLE user ADD guard CHECK (price > 0); ALTER TABLE user DROP guard', 'CHECK'],
  [
    `${rebuild('post', 'id INTEGER PRIMARY KEY, user, text NOT NULL')} ALTER TABLE post DROP text`,
    'NOT NULL',
  ],
  ['CREATE TABLE n (id INTEGER PRIMARY KEY); INSERT INTO n SELECT price FROM user', 'its key is NULL'],
  ["REPLACE INTO user (id, name) VALUES (1, 'root')", 'UNIQUE'],
  ['CREATE TABLE n AS SELECT id FROM user ORDER BY json(iif(id = 3, name, 1))', 'malformed JSON'],
])('names a late row that the statements reject: %s', async (sql, reason) => {
  expect((await (await prepare(sql)).refusal()).message).toMatch(
    new RegExp(`id = \\d fails in the migration: ${reason}`),
  );
});

it.each([
  'UPDATE user SET name = random() || (SELECT count(*) FROM post)',
  'CREATE TABLE n (id PRIMARY KEY); INSERT INTO n SELECT random() FROM post',
  'UPDATE post SET "end" = (VALUES (random()))',
  'CREATE TABLE n AS SELECT user, coalesce("end", random()) AS x FROM post',
  'UPDATE post SET "end" = random(); CREATE TABLE n AS SELECT * FROM post',
])('allows no write at all to the inputs of what a replay cannot compare: %s', async (sql) => {
  const { refusal } = await prepare(sql, 'follow', '', 'INSERT INTO post VALUES (2, 1, 1)');
  expect((await refusal()).message).toMatch(/1_change\.sql:1: .* table 'post' has changed/);
});

it('prefers the statements to a map, and takes any other map and --own as unproven', async () => {
  const maps = { user: 'SELECT *, price + 0 AS price FROM user' };
  const proven = await prepare('UPDATE user SET price = abs(price)');
  await proven.run({ maps });
  await proven.expectOracle();
  const claimed = 'UPDATE user SET price = (SELECT abs(price) FROM post)';
  expect((await (await prepare(claimed)).refusal({ maps })).message).toMatch('the switch was given up');
  expect((await (await prepare(claimed, 'replay')).refusal({ maps })).message).toMatch(
    "table 'user': the row with id = 3 has price = -4, but 4 in the replay",
  );
  const owned = await prepare('CREATE TABLE role AS SELECT id FROM user WHERE admin');
  expect((await owned.refusal({ own: ['role'] })).message).toMatch(
    "green's own, and table 'user' has changed",
  );
});

it('follows an index in both directions whose entries the migration has renumbered', async () => {
  const [add, remove] = [
    'INSERT INTO names VALUES (new.id, new.name);',
    'DELETE FROM names WHERE ref = old.id;',
  ];
  const { run, volume } = await prepare(
    'ALTER TABLE user ADD seen; UPDATE user SET seen = 1',
    'switch',
    `CREATE VIRTUAL TABLE names USING fts5(ref, name); INSERT INTO names SELECT id, name FROM user;
     CREATE TRIGGER i AFTER INSERT ON user BEGIN ${add} END; CREATE TRIGGER d AFTER DELETE ON user BEGIN ${remove} END;
     CREATE TRIGGER u AFTER UPDATE ON user BEGIN ${remove} ${add} END;`,
  );
  await run();
  await volume.deployment?.write('DELETE FROM user WHERE id IN (2, 4)');
  await volume.deployment?.move();
  expect(await volume.deployment?.rows('SELECT * FROM names ORDER BY ref')).toEqual(['1|ana', '3|cy']);
});

it('refuses an invalid map and a false declaration before any work', async () => {
  const { volume, refusal } = await prepare('ALTER TABLE post RENAME user TO author');
  volume.create = () => expect.fail('a deployment was begun');
  expect((await refusal({ maps: { user: 'SELECT * FROM user, post' } })).message).toMatch('joins tables');
  expect((await refusal({ drops: ['post.user'] })).message).toMatch('contradicts');
});

it('keeps its rules from a plain `follow` and a switch without a replay', async () => {
  const { volume, refusal } = await prepare('UPDATE user SET price = 1');
  volume.verify = () => volume.deployment!.verify();
  expect((await refusal()).message).toMatch('has not been verified by replay');
  await expect(volume.deployment?.follow()).rejects.toThrow('maps cannot replace');
});

it('follows by rules that have the mark of release 0.9.0', async () => {
  const { volume, refusal } = await prepare('UPDATE user SET price = 1');
  const follow = volume.follow.bind(volume);
  volume.follow = (request, ...rest) => follow({ ...request, own: [...request.own, ONLINE_MARK] }, ...rest);
  volume.verify = () => volume.deployment!.verify();
  expect((await refusal()).message).toMatch('has not been verified by replay');
  expect(volume.deployment?.rules?.own).toContain(ONLINE_MARK);
});

it('leaves a deployment alone that another command began', async () => {
  const { volume, refusal } = await prepare('CREATE TABLE more (x)');
  await volume.create('by hand');
  expect((await refusal()).message).toMatch('another command began');
  expect((await volume.status())?.label).toBe('by hand');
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

it.each([
  ['UPDATE user SET price = price * 100', "changes the values of column 'price'.*--map-back"],
  ['UPDATE user SET price = admin, admin = price', 'changes the values'],
  ['UPDATE user SET price = price + random()', 'changes the values'],
  ['ALTER TABLE post RENAME TO article; UPDATE article SET "end" = 1', 'changes the values'],
  ['REPLACE INTO setting SELECT key, value * 100 FROM setting', 'changes the values'],
  [
    'ALTER TABLE user ADD cents; UPDATE user SET cents = price * 100; ALTER TABLE user DROP price',
    'may move',
  ],
  ['CREATE TABLE prices AS SELECT DISTINCT price FROM user; ALTER TABLE user DROP price', 'may move'],
  [
    'ALTER TABLE user ADD theme; UPDATE user SET theme = (SELECT value FROM setting); DROP TABLE setting',
    "replaces blue's table 'setting'",
  ],
  ['DROP TABLE setting; CREATE TABLE setting (key, value, scope)', "replaces blue's table 'setting'"],
  [
    'INSERT INTO post SELECT key, 1, value FROM setting; DROP TABLE setting',
    "replaces blue's table 'setting'",
  ],
  ['ALTER TABLE notes RENAME TO memos', "replaces blue's table 'notes'"],
  ['ALTER TABLE user DROP price; ALTER TABLE user ADD price', "takes the name of column 'price'"],
  ['ALTER TABLE user RENAME price TO old; ALTER TABLE user ADD price', "takes the name of column 'price'"],
])('says that a rollback cannot keep writes, and refuses it: %s', async (sql, reason) => {
  const { run, notices, volume } = await prepare(
    sql,
    'switch',
    `${BAG} CREATE VIRTUAL TABLE notes USING fts5(body);`,
    BAG_WRITES,
  );
  expect((await run())?.rollbackObstacle).toMatch(new RegExp(reason));
  expect(notices.join()).toMatch('A rollback would discard');
  await expect(volume.deployment?.move()).rejects.toThrow(new RegExp(reason));
});

it('rolls back by a map back, and then follows by the statements again', async () => {
  const { run, volume } = await prepare('UPDATE user SET price = price * 100');
  await run({ mapsBack: { user: 'SELECT *, price / 100 AS price FROM user' } });
  for (const [written, expected] of [
    [500, '5'],
    [6, '600'],
  ]) {
    await volume.deployment?.write(`UPDATE user SET price = ${written}`);
    await volume.deployment?.move();
    expect(await volume.deployment?.rows('SELECT DISTINCT price FROM user')).toEqual([expected]);
  }
});

it('draws random values once for each row, and for all columns that share them', async () => {
  const { run, volume } = await prepare(
    'ALTER TABLE user ADD a; ALTER TABLE user ADD b; UPDATE user SET a = random(); UPDATE user SET b = a || name',
    'switch',
    '',
    `${WRITES} UPDATE user SET name = 'bob' WHERE id = 2`,
  );
  const first = () => volume.deployment!.rows('SELECT a FROM user WHERE id = 1', 'green');
  let drawn: string[] = [];
  volume.dropClone = async () => {
    drawn = await first();
  };
  await run();
  expect(await first()).toEqual(drawn);
  expect(await volume.deployment?.rows('SELECT count(DISTINCT a) FROM user WHERE b IS a || name')).toEqual([
    '4',
  ]);
});

it('leaves out and lists what is random or the time, also after a copy', async () => {
  const { run, volume } = await prepare(
    `ALTER TABLE post ADD uid; UPDATE post SET uid = hex(randomblob(8));
     CREATE TABLE seed (name, made DEFAULT (random()), at); INSERT INTO seed (name, at) VALUES ('a', datetime('now'));
     CREATE TABLE copy AS SELECT name, made + 1 AS next, date('2020-01-01') AS day FROM seed`,
    'replay',
  );
  const result = await run();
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
  expect(error.message).toMatch(/1_change\.sql:2: no such column: cost/);
});

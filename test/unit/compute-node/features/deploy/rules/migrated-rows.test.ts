/** Migrations that write rows: `follow` refuses them, or the result equals the migration run after all writes. */
import { describe, expect, it } from 'vitest';
import type { FollowRequest } from '../../../../../../compute-node/features/deploy/api.ts';
import { PlainDeployment } from '../../../../../support/features/deploy/plain-deployment.ts';

const USERS =
  "CREATE TABLE users (id INTEGER PRIMARY KEY, name, seen); INSERT INTO users VALUES (1, 'ann', 1000)";

async function switched(deployment: PlainDeployment, request: Partial<FollowRequest>, ...writes: string[]) {
  await deployment.follow(request);
  await deployment.write(...writes);
  expect((await deployment.verify()).problems).toEqual([]);
  await deployment.move();
}

function naming(option: string) {
  return { nextStep: expect.stringMatching(new RegExp(`${option}.*tidemark migrate`)) };
}

describe('a new table with rows', () => {
  it.each([
    'CREATE TABLE roles (id INTEGER PRIMARY KEY); INSERT INTO roles SELECT id FROM users',
    'CREATE VIRTUAL TABLE roles USING fts5(name); INSERT INTO roles SELECT name FROM users',
  ])('needs a declaration, also when `follow` is repeated: %s', async (migration) => {
    const deployment = await PlainDeployment.create(USERS, migration);
    await expect(deployment.follow()).rejects.toMatchObject(naming('--own roles'));
    const { warnings } = await deployment.follow({ own: ['roles'] });
    expect(warnings).toEqual([expect.stringContaining("'roles'")]);
    expect((await deployment.verify()).warnings).toEqual(warnings);
    await expect(deployment.follow()).rejects.toMatchObject(naming('--own roles'));
  });
});

describe("a migration tool's journal", () => {
  const JOURNAL =
    "CREATE TABLE schema_migrations (version TEXT PRIMARY KEY); INSERT INTO schema_migrations VALUES ('1')";
  it.each([
    [USERS, JOURNAL, ['1']],
    [`${USERS}; ${JOURNAL}`, "INSERT INTO schema_migrations VALUES ('2')", ['1', '2']],
    [`${USERS}; ${JOURNAL}`, "UPDATE schema_migrations SET version = '2'", ['2']],
  ])("is green's own once the migration has written it (%#)", async (schema, migration, versions) => {
    const deployment = await PlainDeployment.create(schema, migration);
    await deployment.follow();
    await switched(deployment, {});
    expect(await deployment.rows('SELECT * FROM schema_migrations')).toEqual(versions);
  });

  it('follows if the migration has left it alone', async () => {
    const deployment = await PlainDeployment.create(`${USERS}; ${JOURNAL}`);
    await switched(deployment, {}, "INSERT INTO schema_migrations VALUES ('2')");
    expect(await deployment.rows('SELECT * FROM schema_migrations')).toEqual(['1', '2']);
  });
});

describe('seeded rows', () => {
  const SETTINGS = `CREATE TABLE settings (name TEXT PRIMARY KEY, value); INSERT INTO settings VALUES ('a', 1);
    CREATE TABLE uses (name REFERENCES settings)`;
  const SEED = "INSERT INTO settings VALUES ('s', 2), ('t', 3)";
  const seeded = ['settings'];
  const all = 'SELECT * FROM settings ORDER BY name';

  it("stay beside blue's new rows, and their changes survive a rollback", async () => {
    const deployment = await PlainDeployment.create(SETTINGS, SEED);
    await expect(deployment.follow()).rejects.toMatchObject(naming('--seeded settings'));
    await deployment.follow({ seeded });
    await switched(deployment, { seeded }, "INSERT INTO settings VALUES ('b', 4)");
    expect(await deployment.rows(all)).toEqual(['a|1', 'b|4', 's|2', 't|3']);
    expect((await deployment.verify()).problems).toEqual([]);
    await deployment.write(
      "UPDATE settings SET value = 5 WHERE name = 's'; DELETE FROM settings WHERE name = 't'",
    );
    await deployment.move();
    expect(await deployment.rows(all)).toEqual(['a|1', 'b|4', 's|5']);
    expect((await deployment.verify()).problems).toEqual([]);
  });

  it('do not excuse a row that the migration deleted', async () => {
    const deployment = await PlainDeployment.create(
      SETTINGS,
      `${SEED}; DELETE FROM settings WHERE name = 'a'`,
    );
    await deployment.follow({ seeded });
    expect((await deployment.verify()).hasPassed).toBe(false);
  });

  it('halt green if blue uses their key', async () => {
    const deployment = await PlainDeployment.create(SETTINGS, SEED);
    await deployment.follow({ seeded });
    await deployment.write("INSERT INTO settings VALUES ('s', 4)");
    await expect(deployment.catchUp()).rejects.toMatchObject(naming('the migration added'));
  });

  it('halt blue if a row refers to one that it lacks', async () => {
    const deployment = await PlainDeployment.create(SETTINGS, SEED);
    await switched(deployment, { seeded });
    await deployment.write("INSERT INTO uses VALUES ('s')");
    await expect(deployment.catchUp()).rejects.toThrow(/would violate its foreign key/);
  });

  it("leave blue's next rowid free if they replace a row", async () => {
    const deployment = await PlainDeployment.create(SETTINGS, "REPLACE INTO settings VALUES ('a', 1)");
    await switched(deployment, {}, "INSERT INTO settings VALUES ('b', 4)");
    expect(await deployment.rows(all)).toEqual(['a|1', 'b|4']);
  });
});

describe('a map with a random value or the time', () => {
  it.each(['hex(randomblob(8))', "strftime('%f') || random()", 'CURRENT_TIMESTAMP || random()'])(
    'fills a new column once for each row: %s',
    async (value) => {
      const deployment = await PlainDeployment.create(
        USERS,
        `ALTER TABLE users ADD code; UPDATE users SET code = ${value}; CREATE UNIQUE INDEX names ON users (name)`,
      );
      await deployment.follow({ maps: { users: `SELECT *, ${value} AS code FROM users` } });
      await deployment.write("INSERT INTO users (name) VALUES ('bob'), ('cy')");
      await deployment.catchUp();
      const codes = await deployment.rows('SELECT code FROM users', 'green');
      expect(new Set([...codes, '']).size).toBe(4);
      await deployment.write(
        "UPDATE users SET seen = 1, name = CASE id WHEN 1 THEN 'bob' WHEN 2 THEN 'ann' END",
      );
      expect(await deployment.verify()).toMatchObject({
        problems: [],
        warnings: [expect.stringContaining("'code'")],
      });
      expect(await deployment.rows('SELECT code FROM users', 'green')).toEqual(codes);
    },
  );

  it('computes the value again when a column that it reads changes', async () => {
    const value = 'coalesce(seen, unixepoch())';
    const deployment = await PlainDeployment.create(
      USERS,
      `ALTER TABLE users ADD at; UPDATE users SET at = ${value}`,
    );
    await switched(
      deployment,
      { maps: { users: `SELECT *, ${value} AS at FROM users` } },
      'UPDATE users SET seen = 2000',
    );
    expect(await deployment.rows('SELECT at FROM users')).toEqual(['2000']);
  });
});

describe('a default that is computed', () => {
  const rebuilt = (definition: string, value: string | null) =>
    PlainDeployment.create(
      USERS,
      `CREATE TABLE n (id INTEGER PRIMARY KEY, name, seen, x ${definition});
       INSERT INTO n (id, name, seen${value ? ', x' : ''}) SELECT *${value ? `, ${value}` : ''} FROM users;
       DROP TABLE users; ALTER TABLE n RENAME TO users`,
    );

  it.each([
    ['INT DEFAULT (unixepoch())', 'seen + 1'],
    ["DEFAULT (unixepoch('subsec') * 1000)", 'seen * 1000.0'],
    ["INT DEFAULT (strftime('%s'))", 'seen'],
    ['DATETIME DEFAULT CURRENT_TIMESTAMP', "datetime(seen, 'unixepoch')"],
    ["TEXT DEFAULT (date('now', '+1 day'))", 'NULL'],
    ['TEXT DEFAULT (hex(randomblob(8)))', 'upper(name)'],
    ['DEFAULT (random())', 'id'],
  ])('is accepted, but not in a column that was backfilled: %s', async (definition, value) => {
    await switched(await rebuilt(definition, null), {}, 'INSERT INTO users (seen) VALUES (2000)');
    const deployment = await rebuilt(definition, value);
    await expect(deployment.follow()).rejects.toMatchObject(naming('--map'));
    await switched(deployment, { maps: { users: `SELECT *, ${value} AS x FROM users` } });
  });

  it('is verified if it is deterministic', async () => {
    const deployment = await rebuilt("DEFAULT (json('[]'))", 'json_array(name)');
    await deployment.follow();
    expect((await deployment.verify()).problems).toMatchObject([
      { message: expect.stringContaining('no map computes it') },
    ]);
  });
});

describe('an index that new triggers fill', () => {
  const schema = `${USERS}; CREATE TABLE notes (id INTEGER PRIMARY KEY, body, author REFERENCES users);
    INSERT INTO notes VALUES (1, 'rivers', 1)`;
  const add = (row: string) =>
    `INSERT INTO search (rowid, body, who) SELECT ${row}.id, ${row}.body, name FROM users WHERE id = ${row}.author`;
  const remove = 'DELETE FROM search WHERE rowid = old.id';
  const triggers = {
    'a row is inserted': `AFTER INSERT ON notes BEGIN ${add('new')}; END`,
    'a row is deleted': `AFTER DELETE ON notes BEGIN ${remove}; END`,
    "column 'author' changes": `AFTER UPDATE OF author ON notes BEGIN ${remove}; ${add('new')}; END`,
    "column 'name' changes": `AFTER UPDATE OF name ON users BEGIN
      UPDATE search SET who = new.name WHERE rowid IN (SELECT id FROM notes WHERE author = new.id); END`,
  };
  const migration = (missing: string) => [
    "CREATE VIRTUAL TABLE search USING fts5(body, who); INSERT INTO search VALUES ('rivers', 'ann')",
    'CREATE TRIGGER edited AFTER UPDATE OF body ON notes BEGIN UPDATE search SET body = new.body WHERE rowid = new.id; END',
    ...Object.entries(triggers).flatMap(([name, sql]) =>
      name === missing ? [] : [`CREATE TRIGGER "${name}" ${sql}`],
    ),
  ];

  it.each(Object.keys(triggers))('is refused if it goes stale when %s', async (missing) => {
    const deployment = await PlainDeployment.create(schema, ...migration(missing));
    await expect(deployment.follow()).rejects.toMatchObject({
      message: expect.stringContaining(missing),
      ...naming('--own search'),
    });
    await deployment.follow({ own: ['search'] });
  });

  it('follows if its triggers cover all that it reads', async () => {
    const deployment = await PlainDeployment.create(schema, ...migration(''));
    await switched(deployment, {}, "UPDATE users SET name = 'jo'");
    expect(await deployment.rows("SELECT body FROM search('jo')")).toEqual(['rivers']);
  });
});

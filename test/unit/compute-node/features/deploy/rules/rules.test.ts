/** What `follow` derives from a migration, what it refuses, and when it promises that a rollback keeps writes. */
import { describe, expect, it } from 'vitest';
import type { FollowRequest } from '../../../../../../compute-node/features/deploy/api.ts';
import type { FollowRules } from '../../../../../../src/register/deployment.ts';
import { PlainDeployment } from '../../../../../support/features/deploy/plain-deployment.ts';

const USERS = 'CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT, street TEXT)';

function rebuild(columns: string): string {
  return `CREATE TABLE n (id INTEGER PRIMARY KEY, ${columns}); DROP TABLE users; ALTER TABLE n RENAME TO users`;
}

/** Blue's table is empty, so no verification could find values that are missing from green. */
async function check(migration: string, request: Partial<FollowRequest> = {}) {
  return (await PlainDeployment.create(USERS, migration)).follow(request);
}

describe('columns', () => {
  it('follows proven renames without a map, also beside a map, and stores them as maps', async () => {
    const deployment = await PlainDeployment.create(
      USERS,
      'ALTER TABLE users RENAME email TO mail',
      'ALTER TABLE users RENAME street TO email',
      'ALTER TABLE users ADD login',
    );
    const maps = { users: 'SELECT *, upper(email) AS login FROM users' };
    const plan = await deployment.follow({ maps });
    expect(plan).toMatchObject({
      recognized: ['column users.email renamed to mail', 'column users.street renamed to email'],
      rollback: { keepsWrites: true },
    });
    expect(deployment.rules?.mapsBack).toEqual({
      users: 'SELECT "id" AS "id", "mail" AS "email", "email" AS "street" FROM "users"',
    });
    await deployment.write("INSERT INTO users VALUES (1, 'a', 'High Street')");
    expect(await deployment.follow({ maps })).toEqual(plan);
    await deployment.move();
    expect(await deployment.rows('SELECT mail, email, login FROM users')).toEqual(['a|High Street|A']);
    await deployment.write("UPDATE users SET mail = 'b'");
    await deployment.move();
    expect(await deployment.rows('SELECT * FROM users')).toEqual(['1|b|High Street']);
  });

  it.each([
    [{ renames: ['users.email=mail'] }, []],
    [{ drops: ['users.email'] }, ['mail']],
    [{ maps: { users: 'SELECT *, email AS mail FROM users' } }, []],
    [{ maps: { users: 'SELECT * FROM users' } }, ['mail']],
  ])('asks whether a new column replaces a dropped one, and accepts %j', async (answer, defaulted) => {
    const migration = rebuild('mail TEXT, street TEXT');
    await expect(check(migration)).rejects.toMatchObject({
      nextStep: expect.stringMatching(/--drop users.email .*--rename users.email=mail/),
    });
    expect((await check(migration, answer)).tables).toMatchObject([{ defaulted }]);
  });

  it('requires a declaration for the columns of a table that a map has renamed', async () => {
    const migration = 'ALTER TABLE users RENAME TO people; ALTER TABLE people RENAME email TO mail';
    const maps = { people: 'SELECT * FROM users' };
    await expect(check(migration, { maps })).rejects.toThrow(/may have been renamed to 'mail'/);
    await check(migration, { maps, drops: ['users.email'] });
    await check(migration, { maps: { people: 'SELECT *, email AS mail FROM users' } });
  });

  it('requires a declaration for a second column although a map explains the first', async () => {
    const maps = { users: 'SELECT *, email AS mail FROM users' };
    await expect(check(rebuild('mail TEXT, road TEXT'), { maps })).rejects.toThrow(/^column 'street' of/);
  });

  it.each([
    ['table', 'DROP TABLE users', /may be a renamed table/],
    ['column', 'ALTER TABLE users DROP COLUMN email', /may have moved there/],
  ])('asks whether a new table without rows replaces a dropped %s', async (_, drop, question) => {
    const migration = `CREATE TABLE people (id INTEGER PRIMARY KEY, email TEXT); ${drop}`;
    await expect(check(migration)).rejects.toThrow(question);
    await check(migration, { own: ['people'] });
    await check(migration, { maps: { people: 'SELECT * FROM users' } });
  });
});

describe('the promise to keep writes', () => {
  const split = 'CREATE TABLE addresses (id INTEGER PRIMARY KEY, street TEXT); ALTER TABLE users DROP street';
  const halves = rebuild('email TEXT, road TEXT, number TEXT');
  const halved = { users: 'SELECT *, substr(street, 3) AS road, substr(street, 1, 2) AS number FROM users' };
  it.each([
    [split, { addresses: 'SELECT * FROM users' }, 'SELECT * FROM users', /only in 'addresses'/],
    [halves, halved, 'SELECT *, road AS street FROM users', /green's column 'number'/],
    [halves, halved, "SELECT *, '' AS street FROM users", /green's column 'road'/],
    [halves, halved, 'SELECT *, number || road AS street FROM users', null],
    ['SELECT 1', {}, 'SELECT id, email FROM users', /green's column 'street'/],
    ['SELECT 1', {}, 'SELECT * FROM users WHERE email NOT NULL', /leaves out rows/],
    ['SELECT 1', { users: 'SELECT *, lower(email) AS email FROM users' }, null, /changes the values/],
    ['ALTER TABLE users ADD login', { users: 'SELECT *, lower(email) AS login FROM users' }, null, null],
  ])('is derived from both plans (%#)', async (migration, maps, back, reason) => {
    const { rollback } = await check(migration, { maps, mapsBack: back === null ? {} : { users: back } });
    expect(rollback).toEqual({
      keepsWrites: reason === null,
      reason: reason && expect.stringMatching(reason),
    });
  });

  it('is derived again for the rules of release 0.3.0, which continue to follow', async () => {
    const deployment = await PlainDeployment.create(USERS, split);
    deployment.rules = {
      ...{ maps: { addresses: 'SELECT * FROM users' }, mapsBack: { users: 'SELECT * FROM users' } },
      ...{ own: [], rebuilt: ['addresses'], rollbackObstacle: null },
    } satisfies FollowRules;
    await deployment.write("INSERT INTO users VALUES (1, 'a', 'High Street')");
    await deployment.move();
    expect(await deployment.rows('SELECT * FROM addresses')).toEqual(['1|High Street']);
    await expect(deployment.move()).rejects.toThrow(/only in 'addresses'/);
  });
});

describe('new triggers', () => {
  it('take effect with the switch', async () => {
    const deployment = await PlainDeployment.create(
      `${USERS}; INSERT INTO users (id) VALUES (1), (2)`,
      `ALTER TABLE users ADD updated_at; CREATE TRIGGER touch AFTER UPDATE ON users
       BEGIN UPDATE users SET updated_at = 'now' WHERE id = new.id; END`,
    );
    await deployment.follow();
    await deployment.write("UPDATE users SET email = 'a' WHERE id = 1");
    expect((await deployment.verify()).problems).toEqual([]);
    await deployment.move();
    await deployment.write("UPDATE users SET email = 'b' WHERE id = 2");
    expect(await deployment.rows('SELECT email, updated_at FROM users')).toEqual(['a|', 'b|now']);
  });

  it("are refused if they maintain a table that is not declared as green's own", async () => {
    const migration = `CREATE TABLE log (id);
      CREATE TRIGGER logs AFTER INSERT ON users BEGIN INSERT OR IGNORE INTO log VALUES (new.id); END`;
    await expect(check(migration)).rejects.toMatchObject({ nextStep: expect.stringContaining('--own log') });
    await check(migration, { own: ['log'] });
  });
});

/** A deployment by hand, whose migration ran statements that changed no row in green. */
import { describe, expect, it } from 'vitest';
import type { FollowRequest } from '../../../../../../compute-node/features/deploy/api.ts';
import { withWrites } from '../../../../../../compute-node/features/deploy/rules/statement-writes.ts';
import { PlainDeployment } from '../../../../../support/features/deploy/plain-deployment.ts';

const SCHEMA = `CREATE TABLE users (id INTEGER PRIMARY KEY, role TEXT); INSERT INTO users VALUES (1, 'member');
  CREATE TABLE audit (id INTEGER PRIMARY KEY, what); CREATE TABLE other (id INTEGER PRIMARY KEY);
  CREATE VIEW admins AS SELECT * FROM users WHERE role = 'admin'`;
const FLAG = "ALTER TABLE users ADD flag DEFAULT 0; UPDATE users SET flag = 1 WHERE role = 'admin'";
const FLAG_MAP = { maps: { users: "SELECT *, role IS 'admin' AS flag FROM users" } };
const rebuild = (select: string): string =>
  `DROP VIEW admins; CREATE TABLE n (id INTEGER PRIMARY KEY, role TEXT NOT NULL); INSERT INTO n ${select};
   DROP TABLE users; ALTER TABLE n RENAME TO users`;

async function following(migration: string, request: Partial<FollowRequest> = {}): Promise<PlainDeployment> {
  const deployment = await PlainDeployment.create(SCHEMA);
  await deployment.migrate(migration);
  await deployment.follow(request);
  expect((await deployment.verify()).problems).toEqual([]);
  return deployment;
}

describe('a switch', () => {
  it.each<[string, Partial<FollowRequest>?]>([
    [FLAG],
    ["DELETE FROM main.'users' WHERE role = 'spam'"],
    ["WITH a AS (SELECT 9) UPDATE OR IGNORE [Users] SET role = 'x' WHERE id IN a"],
    ['INSERT INTO audit (what) SELECT id FROM admins'],
    ['CREATE TABLE chiefs AS SELECT * FROM admins'],
    ['INSERT INTO other SELECT id FROM audit'],
    [`${FLAG}; UPDATE users SET role = 'user' WHERE role = 'guest'`, FLAG_MAP],
    [`${FLAG}; DELETE FROM users WHERE role = 'spam'`, FLAG_MAP],
    [
      `CREATE TRIGGER t AFTER UPDATE ON users BEGIN INSERT INTO audit (what) VALUES (1); END; ${FLAG}; DROP TRIGGER t`,
      FLAG_MAP,
    ],
    [rebuild("SELECT id, coalesce(role, 'none') FROM users")],
    [rebuild('SELECT * FROM users WHERE role NOTNULL')],
    [`DELETE FROM users WHERE role ISNULL; ${rebuild('SELECT * FROM users')}`],
  ])('needs a replay after: %s', async (migration, request) => {
    await expect((await following(migration, request)).move()).rejects.toThrow(/which no map repeats/);
  });

  it.each<[string, Partial<FollowRequest>?]>([
    [FLAG, FLAG_MAP],
    [
      "DELETE FROM users WHERE role = 'spam'",
      { maps: { users: "SELECT * FROM users WHERE role IS NOT 'spam'" } },
    ],
    [rebuild('("id", "role") SELECT "id", "role" FROM "users"')],
    [
      'DROP VIEW admins; CREATE TEMP TABLE t AS SELECT * FROM users; DROP TABLE users; CREATE TABLE users (id INTEGER PRIMARY KEY, role); INSERT INTO users SELECT * FROM t',
    ],
    ["CREATE TABLE plans (name); INSERT INTO plans VALUES ('free')", { own: ['plans'] }],
    ["INSERT INTO users VALUES (99, 'robot')", { seeded: ['users'] }],
  ])('needs none after: %s', async (migration, request) => {
    await (await following(migration, request)).move();
  });

  it('is given up if a table that the statement has read changes after the replay', async () => {
    const replayed = async (write: string): Promise<void> => {
      const deployment = await following('INSERT INTO audit (what) SELECT id FROM admins');
      deployment.verification = {
        hasPassed: true,
        atMicros: 0,
        rows: 0,
        problem: null,
        replayedLsn: deployment.blue.end.lsn,
      };
      await deployment.write(write);
      await deployment.move();
    };
    await expect(replayed("INSERT INTO users VALUES (2, 'admin')")).rejects.toThrow(
      /'users' has changed since the replay/,
    );
    await replayed('INSERT INTO other VALUES (1)');
  });
});

it('records a repeated statement once, and gives up on a record that grows too large', () => {
  const record = withWrites([], ['UPDATE t SET a = 1 WHERE id = 1']);
  expect(withWrites(record, ['UPDATE t SET a = 2 WHERE id = 2; SELECT 1'])).toBe(record);
  const many = Array.from({ length: 2_000 }, (_, at) => `DELETE FROM table_${at}`);
  expect(withWrites(record, many)).toMatchObject([{ kind: 'unknown' }]);
});

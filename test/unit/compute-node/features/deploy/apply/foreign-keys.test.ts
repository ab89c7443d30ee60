/** Foreign keys that only the standby has. */
import { expect, it } from 'vitest';
import { PlainDeployment } from '../../../../../support/features/deploy/plain-deployment.ts';

const USERS =
  "CREATE TABLE users (id INTEGER PRIMARY KEY, name); INSERT INTO users VALUES (1, 'ann'), (2, 'bob')";
const REUSE = ['DELETE FROM users WHERE id = 2', "INSERT INTO users (name) VALUES ('eve')"];

function rights(actions: string): string {
  return `CREATE TABLE rights (id INTEGER PRIMARY KEY, user DEFAULT 1 REFERENCES users ${actions},
            parent REFERENCES rights ON DELETE CASCADE);
          INSERT INTO rights VALUES (1, 2, NULL), (2, 1, 1), (3, 1, 2), (4, 1, NULL)`;
}

async function following(schema: string, migration: string): Promise<PlainDeployment> {
  const deployment = await PlainDeployment.create(schema, migration);
  await deployment.follow({ own: migration.includes('CREATE TABLE rights') ? ['rights'] : [] });
  return deployment;
}

it.each([
  ['ON DELETE CASCADE', REUSE],
  ['ON DELETE SET NULL', REUSE],
  ['ON DELETE SET DEFAULT', REUSE],
  ['ON UPDATE CASCADE ON DELETE CASCADE', ['UPDATE users SET id = 9 WHERE id = 2']],
  ['ON UPDATE SET NULL', ['UPDATE users SET id = 9 WHERE id = 2']],
])("runs %s in green's own table, as plain SQLite does", async (actions, commits) => {
  const oracle = await PlainDeployment.create(`${USERS}; ${rights(actions)}`);
  const deployment = await following(USERS, rights(actions));
  for (const one of [oracle, deployment]) await one.write(...commits);
  await deployment.move();
  expect(await deployment.rows('SELECT * FROM rights')).toEqual(await oracle.rows('SELECT * FROM rights'));
});

it('runs an action in a table that only blue has', async () => {
  const deployment = await following(`${USERS}; ${rights('ON DELETE CASCADE')}`, 'DROP TABLE rights');
  await deployment.move();
  await deployment.write(...REUSE);
  await deployment.move();
  expect(await deployment.rows('SELECT id FROM rights')).toEqual(['4']);
});

it('runs an action in a column that only green has', async () => {
  const deployment = await following(USERS, 'ALTER TABLE users ADD boss REFERENCES users ON DELETE SET NULL');
  await deployment.move();
  await deployment.write('UPDATE users SET boss = 2');
  await deployment.move();
  await deployment.write(...REUSE);
  await deployment.move();
  expect(await deployment.rows('SELECT * FROM users')).toEqual(['1|ann|', '2|eve|']);
});

it("halts rather than give a deleted row's children to a new row, until the row is restored", async () => {
  const deployment = await following(USERS, rights(''));
  await deployment.write(...REUSE);
  await expect(deployment.move()).rejects.toThrow(/'rights' with user = 2 would violate its foreign key/);
  await deployment.write("UPDATE users SET name = 'bob' WHERE id = 2");
  await deployment.move();
});

it.each(['INSERT INTO posts VALUES (2, 9)', 'UPDATE posts SET user = 9', 'DELETE FROM users WHERE id = 2'])(
  'halts at %s, which violates a new foreign key, until the row is repaired',
  async (write) => {
    const deployment = await following(
      `${USERS}; CREATE TABLE posts (id INTEGER PRIMARY KEY, user); INSERT INTO posts VALUES (1, 2)`,
      `DROP TABLE posts; CREATE TABLE posts (id INTEGER PRIMARY KEY, user REFERENCES users ON DELETE CASCADE);
       INSERT INTO posts VALUES (1, 2)`,
    );
    await deployment.write(write);
    await expect(deployment.move()).rejects.toThrow(/'posts' with user = \d would violate/);
    await deployment.write('UPDATE posts SET user = 1');
    await deployment.move();
  },
);

it('does not move the name to a side that already has a violation', async () => {
  const deployment = await following(USERS, `${rights('')}; UPDATE rights SET user = 9 WHERE id = 4`);
  await expect(deployment.move()).rejects.toThrow(/rights: 1 rows violate its foreign key to 'users'/);
});

/** Steps of several batches whose rows are in scratch files. Plain SQLite, running the same writes, is the oracle. */
import { expect, it } from 'vitest';
import { PlainDeployment, testSpill } from '../../../../../support/features/deploy/plain-deployment.ts';

const NUMBERS = 'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1100)';
const USERS = `CREATE TABLE users (id INTEGER PRIMARY KEY, rank UNIQUE);
  ${NUMBERS} INSERT INTO users SELECT i, i FROM n`;

async function expectAsOracle(
  [schema, migration]: readonly [string, string],
  commits: readonly string[],
  queries: readonly string[],
  own: readonly string[] = [],
): Promise<void> {
  const oracle = await PlainDeployment.create(`${schema}; ${migration}`);
  const deployment = await PlainDeployment.create(schema, migration);
  deployment.spill = testSpill(Number.POSITIVE_INFINITY, 50_000);
  await deployment.follow({ own: [...own] });
  for (const one of [oracle, deployment]) await one.write(...commits);
  const { lsn } = deployment.green.end;
  await deployment.catchUp();
  for (const sql of queries) expect(await deployment.rows(sql, 'green')).toEqual(await oracle.rows(sql));
  // One commit creates the cursor table, and the other is the step.
  expect([deployment.green.end.lsn - lsn, deployment.spill.scratch.usedBytes]).toEqual([2, 0]);
}

it("reverses a unique column, and keeps the standby's own values and children with their rows", async () => {
  const migration = `ALTER TABLE users ADD mark; UPDATE users SET mark = iif(id % 2, id / 2.0, CAST(id AS BLOB));
    CREATE TABLE prizes (rank REFERENCES users (rank) ON UPDATE CASCADE, user); INSERT INTO prizes SELECT rank, id FROM users;
    CREATE INDEX by_rank ON prizes (rank)`;
  await expectAsOracle(
    [USERS, migration],
    ['UPDATE users SET rank = -rank', 'UPDATE users SET rank = 1101 + rank'],
    ['SELECT id, rank, quote(mark) FROM users', 'SELECT * FROM prizes'],
    ['prizes'],
  );
});

it('tells which row is which when every key changes, also by a cascade and in a table without a key', async () => {
  const schema = `${USERS}; CREATE TABLE log (v); INSERT INTO log SELECT id % 7 FROM users;
    CREATE TABLE posts (user REFERENCES users ON UPDATE CASCADE, n, PRIMARY KEY (user, n)) WITHOUT ROWID;
    INSERT INTO posts SELECT id, 1 FROM users`;
  const migration = `ALTER TABLE users ADD mark; ALTER TABLE posts ADD mark; ALTER TABLE log ADD mark;
    UPDATE users SET mark = id; UPDATE posts SET mark = user; UPDATE log SET mark = rowid`;
  await expectAsOracle(
    [schema, migration],
    [
      'UPDATE users SET id = id + 5000; UPDATE log SET v = v + 1',
      'DELETE FROM posts WHERE user % 3 = 0',
      'INSERT INTO posts (user, n) SELECT id, 1 FROM users WHERE id % 6 = 0',
    ],
    ['SELECT * FROM users', 'SELECT * FROM posts', 'SELECT * FROM log ORDER BY mark'],
  );
});

it('writes nothing while the scratch space is full, and everything once there is room', async () => {
  const deployment = await PlainDeployment.create(USERS, 'CREATE INDEX both ON users (rank, id)');
  await deployment.follow();
  await deployment.write('UPDATE users SET rank = -rank', 'UPDATE users SET rank = 1101 + rank');
  const sql = 'SELECT * FROM users ORDER BY id';
  const before = await deployment.rows(sql, 'green');
  // The first quota ends while the changes are read, and the second inside the standby's transaction.
  for (const tempBytes of [8_192, 80_000]) {
    deployment.spill = testSpill(tempBytes, 50_000);
    await expect(deployment.catchUp()).rejects.toThrow(/raise --temp-bytes/);
    expect([await deployment.rows(sql, 'green'), deployment.spill.scratch.usedBytes]).toEqual([before, 0]);
  }
  deployment.spill = testSpill();
  await deployment.catchUp();
  expect(await deployment.rows(sql, 'green')).toEqual(await deployment.rows(sql));
});

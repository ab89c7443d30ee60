/** Which row is which, as the values in a column that only green has show it. */
import { expect, it } from 'vitest';
import { PlainDeployment } from '../../../../../support/features/deploy/plain-deployment.ts';

/** Green has marked each row while it was live, and follows again. */
async function marked(columns: string, migration = 'SELECT 1'): Promise<PlainDeployment> {
  const deployment = await PlainDeployment.create(
    `CREATE TABLE t (${columns}); INSERT INTO t VALUES (0, '-'), (1, 'a'), (2, 'b'), (3, 'c'); DELETE FROM t WHERE k = 0`,
    migration,
    "ALTER TABLE t ADD mark DEFAULT 'new'",
  );
  await deployment.follow();
  await deployment.move();
  await deployment.write('UPDATE t SET mark = upper(v)');
  await deployment.move();
  return deployment;
}

async function rowsAfter(deployment: PlainDeployment, ...commits: readonly string[]): Promise<string> {
  await deployment.write(...commits);
  expect((await deployment.verify()).problems).toEqual([]);
  await deployment.move();
  return (await deployment.rows('SELECT k, v, mark FROM t ORDER BY k')).join(' ');
}

const REBUILD = (columns: string): string =>
  `CREATE TABLE n (${columns}); INSERT INTO n SELECT * FROM t; DROP TABLE t; ALTER TABLE n RENAME TO t; VACUUM`;

it.each([
  ['k INTEGER PRIMARY KEY, v', false],
  ['k INT PRIMARY KEY, v UNIQUE', false],
  ['k INT PRIMARY KEY, v', true],
  ['k INT, v', false],
  ['k INT, v', true],
])('tells updated rows from new ones in a table with %s (rebuilt: %s)', async (columns, isRebuilt) => {
  const rows = await rowsAfter(
    await marked(columns, isRebuilt ? REBUILD(columns) : undefined),
    'DELETE FROM t WHERE k = 3',
    "INSERT INTO t VALUES (3, 'c')",
    'VACUUM',
    "UPDATE t SET v = 'x' WHERE k = 1",
    "UPDATE t SET v = 'a' WHERE k = 2",
    "UPDATE t SET v = 'b' WHERE k = 1",
    'UPDATE t SET k = 7 WHERE k = 1',
  );
  expect(rows).toBe('2|a|B 3|c|new 7|b|A');
});

it('sees that REPLACE makes a new row, where the rowid shows it', async () => {
  const rows = await rowsAfter(await marked('k INT PRIMARY KEY, v'), "REPLACE INTO t VALUES (1, 'z')");
  expect(rows).toBe('1|z|new 2|b|B 3|c|C');
});

it.each([
  ['id', 'WITHOUT ROWID'],
  ['id', ''],
  ['code', 'WITHOUT ROWID'],
])('keeps the rows whose keys a cascade from orders.%s changes (%s)', async (column, kind) => {
  const schema = `
    CREATE TABLE parts (o, line, n, old, PRIMARY KEY (o, line, n),
      FOREIGN KEY (o, line) REFERENCES lines ON UPDATE CASCADE) ${kind};
    CREATE TABLE lines (o REFERENCES Orders (${column}) ON UPDATE CASCADE, line, same, old, PRIMARY KEY (o, line)) ${kind};
    CREATE TABLE orders (id INTEGER PRIMARY KEY, code UNIQUE, name);
    INSERT INTO orders VALUES (1, 1, 'x'), (2, 2, 'y');
    INSERT INTO lines VALUES (1, 1, 0, 'a'), (1, 2, 0, 'b'), (2, 1, 0, 'c');
    INSERT INTO parts VALUES (1, 1, 1, 'd'), (1, 1, 2, 'e'), (2, 1, 1, 'f')`;
  const oracle = await PlainDeployment.create(schema);
  const deployment = await PlainDeployment.create(
    schema,
    'ALTER TABLE lines DROP old; ALTER TABLE parts DROP old',
  );
  await deployment.follow({ mapsBack: { lines: 'SELECT * FROM lines', parts: 'SELECT * FROM parts' } });
  await deployment.move();
  const update = `UPDATE orders SET ${column} = ${column} + 10`;
  for (const one of [oracle, deployment]) await one.write(update, `${update} WHERE name = 'x'`);
  await deployment.move();
  for (const sql of ['SELECT * FROM lines ORDER BY 1, 2', 'SELECT * FROM parts ORDER BY 1, 2, 3'])
    expect(await deployment.rows(sql)).toEqual(await oracle.rows(sql));
});

it('keeps a row whose delete a backtrack has undone', async () => {
  const deployment = await marked('k INTEGER PRIMARY KEY, v');
  const { lsn } = deployment.blue.end;
  await deployment.write('DELETE FROM t WHERE k = 2');
  deployment.blue.backtrack(lsn);
  expect(await rowsAfter(deployment)).toBe('1|a|A 2|b|B 3|c|C');
});

it('verifies the values of a table whose rows have neither a key nor their old rowids', async () => {
  const migration = `${REBUILD('k INT, v')}; UPDATE t SET v = 'other' WHERE k = 2`;
  const deployment = await PlainDeployment.create(
    "CREATE TABLE t (k INT, v); INSERT INTO t VALUES (1, 'a'), (2, 'b')",
    migration,
  );
  await deployment.follow();
  expect((await deployment.verify()).problems).toMatchObject([
    { message: expect.stringContaining('other values') },
  ]);
});

/** Checks how the search for a mask's leftovers reads tables that are hard to join or cannot be read. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { findLeftovers } from '../../../../../compute-node/features/mask/leftovers.ts';
import { Renames, UNMASKED } from '../../../../../compute-node/features/mask/table-pairs.ts';
import { TriggerFlows } from '../../../../../compute-node/features/mask/trigger-flows.ts';
import { PlainDatabase } from '../../../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { mask, numbers } from '../../../../support/engine/masked-file.ts';

it.each([
  ['outdated statistics', "CREATE TABLE t(k TEXT PRIMARY KEY, v); INSERT INTO t VALUES ('a', 1); ANALYZE"],
  ['a collation of the column', 'CREATE TABLE t(k TEXT COLLATE NOCASE PRIMARY KEY, v)'],
  ['a collation of the key alone', 'CREATE TABLE t(k TEXT, v, PRIMARY KEY (k COLLATE NOCASE)) WITHOUT ROWID'],
])('finds the pair of each row through its key, despite %s', async (_, schema) => {
  const { prepare } = PlainDatabase.prototype;
  const plans: string[] = [];
  const spy = vi.spyOn(PlainDatabase.prototype, 'prepare').mockImplementation(function (
    this: PlainDatabase,
    sql,
  ) {
    if (/^SELECT .* LEFT JOIN \S+ AS b /.test(sql))
      plans.push(String(this.query(`EXPLAIN QUERY PLAN ${sql}`)));
    return prepare.call(this, sql);
  });
  onTestFinished(() => spy.mockRestore());
  await mask(
    `${schema}; INSERT INTO t ${numbers(50)} SELECT i, 'secret ' || i FROM n`,
    'UPDATE t SET v = NULL',
  );
  expect(plans).not.toEqual([]);
  for (const plan of plans) expect(plan).toMatch(/SEARCH b USING (INDEX|PRIMARY KEY)/);
});

it('names a table that it cannot read, and searches the others', async () => {
  const db = PlainDatabase.open(await SqliteLibrary.load(), ':memory:');
  onTestFinished(() => db.close());
  db.execute(`ATTACH ':memory:' AS ${UNMASKED}; CREATE TABLE ${UNMASKED}.users AS SELECT 'ann@mail.test' AS email;
    CREATE TABLE own(k COLLATE NOCASE PRIMARY KEY) WITHOUT ROWID; CREATE TABLE other AS SELECT * FROM users;
    PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, 'NOCASE', 'missing');
    PRAGMA writable_schema = RESET`);
  const found = findLeftovers(db, { renames: new Renames(), flows: new TriggerFlows() }, [], 10_000);
  expect(found.map(({ text }) => text)).toEqual([
    expect.stringMatching(/^table own was not searched/),
    expect.stringMatching(/^table other \(email\) still has/),
  ]);
});

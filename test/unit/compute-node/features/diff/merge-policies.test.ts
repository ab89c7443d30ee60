/** What a merge reports as a conflict, and how each policy settles it. */
import { expect, it } from 'vitest';
import { branchesOf, expectRejected, lines } from './merge-cases.ts';

it.each([
  ['ours', ['1|main', '3|main', '4|fine', '5|main']],
  ['theirs', ['1|work', '2|work', '4|fine', '5|work']],
] as const)('stops at what both sides changed, unless the policy is %s', async (policy, expected) => {
  const branches = await branchesOf(
    "CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c'), (4, 'd')",
    `UPDATE t SET v = 'work' WHERE id < 3; DELETE FROM t WHERE id = 3;
     UPDATE t SET v = 'fine' WHERE id = 4; INSERT INTO t VALUES (5, 'work')`,
    "UPDATE t SET v = 'main' WHERE id IN (1, 3); DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (5, 'main')",
  );
  const before = lines(branches);
  const refused = await branches.merge();
  expect(refused).toMatchObject({ applied: false, conflictCount: 4, unsettled: 4, lsn: null });
  expect(refused.conflicts.map(({ kind, key }) => `${key} ${kind}`).sort()).toEqual([
    '1 changed',
    '2 gone',
    '3 changed',
    '5 exists',
  ]);
  expect(lines(branches)).toEqual(before);
  expect(await branches.merge(policy)).toMatchObject({ applied: true });
  expect(lines(branches)).toEqual(expected);
});

it.each([
  ['ours', 'ON DELETE CASCADE'],
  ['theirs', ''],
] as const)('names a row that would refer to nothing, also with the policy %s', async (policy, action) => {
  const branches = await branchesOf(
    `CREATE TABLE owner (id INTEGER PRIMARY KEY); INSERT INTO owner VALUES (1), (2);
     CREATE TABLE t (id INTEGER PRIMARY KEY, owner INTEGER REFERENCES owner ${action})`,
    'INSERT INTO t VALUES (6, 1), (7, 2)',
    'DELETE FROM owner WHERE id = 2',
  );
  expect(await branches.merge(policy)).toMatchObject({
    applied: false,
    conflicts: [{ kind: 'foreign-key', table: 't', key: [7n], parent: 'owner' }],
  });
  expect(lines(branches)).toEqual([]);
});

it('stops at a user_version that both sides have advanced, unless a policy chooses', async () => {
  const branches = await branchesOf(
    'CREATE TABLE t (v)',
    'PRAGMA user_version = 4',
    'PRAGMA user_version = 3',
  );
  expect(await branches.merge()).toMatchObject({ applied: false, unsettled: 1 });
  expect(await branches.merge('ours')).toMatchObject({ applied: true });
  expect(lines(branches, 'PRAGMA user_version')).toEqual(['3']);
});

it('matches rows without a key by rowid, and refuses a full-text index that both sides have written', async () => {
  const branches = await branchesOf(
    `CREATE TABLE t (v); INSERT INTO t VALUES ('one'), ('two'), ('three');
     CREATE VIRTUAL TABLE doc USING fts5(body); INSERT INTO doc VALUES ('the quick fox')`,
    "UPDATE t SET v = 'zwei' WHERE v = 'two'; INSERT INTO t VALUES ('four'); INSERT INTO doc VALUES ('the lazy dog')",
    "DELETE FROM t WHERE v = 'one'",
  );
  expect(await branches.merge()).toMatchObject({ applied: true, conflictCount: 0 });
  expect(lines(branches, 'SELECT v FROM t')).toEqual(['zwei', 'three', 'four']);
  expect(lines(branches, "SELECT body FROM doc('lazy')")).toEqual(['the lazy dog']);
  branches.commit(
    'target',
    "INSERT INTO doc (doc) VALUES ('integrity-check'); INSERT INTO doc VALUES ('and here')",
  );
  branches.commit('source', "INSERT INTO doc VALUES ('more of it')");
  await expectRejected(branches, /'doc'/);
});

/** Merges of rows that no key identifies. */
import { describe, expect, it } from 'vitest';
import { branchesAsIs, expectRejected, lines, rebuild } from './merge-cases.ts';

describe.each([
  ['VACUUM', 'VACUUM'],
  ['a rebuild', rebuild('name NOT NULL, done')],
])('a table without a key, after %s', (_, renumber) => {
  const BASE = `CREATE TABLE t (name, done);
    INSERT INTO t (rowid, name, done) VALUES (2, 'a', 0), (3, 'b', 0), (4, 'c', 0), (5, 'c', 0), (7, 'd', 0)`;
  const WRITES =
    "UPDATE t SET done = 1 WHERE name = 'b'; DELETE FROM t WHERE rowid = 4; INSERT INTO t VALUES ('e', 0)";
  const OWN = `DELETE FROM t WHERE name = 'a'; ${renumber}; UPDATE t SET done = 2 WHERE name = 'd'`;

  it('gets each side’s changes in the right rows, also when merged twice', async () => {
    for (const branches of [await branchesAsIs(BASE, OWN, WRITES), await branchesAsIs(BASE, WRITES, OWN)]) {
      for (const _round of [1, 2]) {
        expect(await branches.merge()).toMatchObject({ applied: true, conflicts: [] });
        expect(lines(branches)).toEqual(['b|1', 'c|0', 'd|2', 'e|0']);
      }
    }
  });

  it.each([
    "UPDATE t SET done = 1 WHERE name = 'a'",
    "UPDATE t SET done = 1 WHERE name = 'd'",
    "DELETE FROM t WHERE name = 'd'",
  ])('is refused if both sides changed a row: %s', async (write) => {
    await expectRejected(await branchesAsIs(BASE, OWN, write), /cannot be matched/);
    await expectRejected(await branchesAsIs(BASE, write, OWN), /cannot be matched/);
  });

  it('has the source’s rowids if the target has not changed it', async () => {
    const branches = await branchesAsIs(BASE, OWN);
    await branches.merge();
    expect(branches.target.rows('SELECT rowid, * FROM t')).toEqual(
      branches.source.rows('SELECT rowid, * FROM t'),
    );
  });

  it('is planned again if the target changes it just before the merge', async () => {
    const written = await branchesAsIs(BASE, renumber);
    written.racingSql = "UPDATE t SET done = 1 WHERE name = 'b'";
    const renumbered = await branchesAsIs(BASE, "UPDATE t SET done = 1 WHERE name = 'b'");
    renumbered.racingSql = renumber;
    for (const branches of [written, renumbered]) {
      expect(await branches.merge()).toMatchObject({ applied: true });
      expect(lines(branches)).toEqual(['a|0', 'b|1', 'c|0', 'c|0', 'd|0']);
    }
  });

  it('fires no trigger, and keeps it', async () => {
    const trigger = `CREATE TABLE log (name); CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log VALUES (new.name); END`;
    const branches = await branchesAsIs(BASE, "INSERT INTO t VALUES ('e', 0)", `${renumber}; ${trigger}`);
    expect(await branches.merge()).toMatchObject({ applied: true });
    branches.target.run("INSERT INTO t VALUES ('f', 0)");
    expect(lines(branches, 'SELECT * FROM log')).toEqual(['f']);
  });
});

it('does not combine one side’s update with another row that has inherited its rowid', async () => {
  const base = "CREATE TABLE t (a, b); INSERT INTO t VALUES ('f', 3), ('g', 4)";
  const [update, replace] = [
    "UPDATE t SET b = 99 WHERE a = 'g'",
    "DELETE FROM t WHERE a = 'g'; INSERT INTO t VALUES ('new', 4)",
  ];
  expect(await (await branchesAsIs(base, replace, update)).merge()).toMatchObject({ applied: false });
  const branches = await branchesAsIs(base, update, replace);
  expect(await branches.merge()).toMatchObject({ applied: false });
  await branches.merge('theirs');
  expect(lines(branches)).toEqual(['f|3', 'g|99']);
});

describe('rows with NULL in their key', () => {
  const BASE =
    "CREATE TABLE t (id SERIAL PRIMARY KEY, hash); INSERT INTO t VALUES (NULL, 'first'), (1, 'keyed')";
  const add = (hash: string): string => `INSERT INTO t (hash) VALUES ('${hash}')`;
  const HASHES = 'SELECT hash FROM t ORDER BY 1';

  it('are merged from both sides, and the same row counts once', async () => {
    const branches = await branchesAsIs(
      BASE,
      `${add('both')}; ${add('source')}`,
      `${add('both')}; ${add('target')}`,
    );
    for (const _round of [1, 2]) {
      expect(await branches.merge()).toMatchObject({ applied: true, tables: [{ table: 't', inserts: 2 }] });
      expect(lines(branches, HASHES)).toEqual(['both', 'first', 'keyed', 'source', 'target']);
    }
  });

  it('are updated unless the target has changed them', async () => {
    const update = (hash: string): string => `UPDATE t SET hash = '${hash}' WHERE id IS NULL`;
    const branches = await branchesAsIs(BASE, update('new'), "INSERT INTO t VALUES (2, 'other')");
    expect(await branches.merge()).toMatchObject({ applied: true });
    expect(lines(branches, HASHES)).toEqual(['keyed', 'new', 'other']);
    await expectRejected(await branchesAsIs(BASE, update('new'), update('own')), /NULL in their primary key/);
  });
});

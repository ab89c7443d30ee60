/** The types that a copy chooses, what it says about them, and when its changes become visible. */
import { expect, it, onTestFinished } from 'vitest';
import { OutOfStep } from '../../../../../cli/features/analytics/copied-table.ts';
import { contentsOfCopy, contentsOfSqlite } from '../../../../support/features/analytics/copy-contents.ts';
import { MemoryChanges } from '../../../../support/features/changes/memory-changes.ts';
import { MemoryCopy, textRowsOf } from '../../../../support/features/analytics/memory-copy.ts';

async function opened(sql: string, flushChars?: number) {
  const volume = await MemoryChanges.open();
  volume.commit(sql);
  const copy = await MemoryCopy.open(volume, flushChars);
  onTestFinished(() => copy.session.close());
  const expectEqual = async () =>
    expect(await copy.contents()).toEqual(await contentsOfSqlite(textRowsOf(volume.database)));
  return { volume, copy, expectEqual };
}

async function loaded(sql: string, flushChars?: number) {
  const all = await opened(sql, flushChars);
  await all.copy.take({ kind: 'snapshot' });
  return all;
}

it.each([
  ['INTEGER', '(1), (9223372036854775807), (NULL)', 'BIGINT'],
  ['INTEGER', "(1), ('')", 'UNION'],
  ['REAL', '(1), (2.5), (9e999)', 'DOUBLE'],
  ['NUMERIC', '(9007199254740991), (2.5)', 'DOUBLE'],
  ['NUMERIC', '(9007199254740993), (2.5)', 'UNION'],
  ['', '(5), (5.0)', 'UNION'],
  ['', '(5.0)', 'DOUBLE'],
  ['DATETIME', "('2026-01-01')", 'VARCHAR'],
  ['DATETIME', '(1798222690)', 'BIGINT'],
  ['TEXT', '(char(65279, 0, 97))', 'VARCHAR'],
  ['TEXT', "(CAST(x'ff' AS TEXT))", 'UNION'],
  ['FLOAT32(1)', "(x'0000803f')", 'BLOB'],
  ['DECIMAL(9,2)', '(NULL)', 'DOUBLE'],
])('stores a column of type "%s" with %s as %s', async (declared, values, type) => {
  const { copy, expectEqual } = await loaded(
    `CREATE TABLE t (v ${declared}); INSERT INTO t VALUES ${values}`,
  );
  expect(String(await copy.session.firstRow('SELECT typeof(v) FROM t')).replace(/\(.*/, '')).toBe(type);
  await expectEqual();
});

it('widens a column for a later value, narrows it again, and says so', async () => {
  const { volume, copy, expectEqual } = await loaded(
    'CREATE TABLE t (v INT); INSERT INTO t VALUES (1); CREATE VIEW w AS SELECT 1',
  );
  for (const sql of [
    'INSERT INTO t VALUES (2.5)',
    'INSERT INTO t VALUES (3)',
    "INSERT INTO t VALUES ('x')",
    'DELETE FROM t WHERE v > 2',
  ]) {
    await copy.take(volume.commit(sql));
    await expectEqual();
  }
  expect(copy.notices).toEqual([
    'Views and virtual tables are not copied: "w".',
    '"t"."v" holds integers and reals, so its type changed from BIGINT to DOUBLE.',
    '"t"."v" holds integers, reals and text, so its type changed from DOUBLE to UNION(number DOUBLE, text VARCHAR, blob BLOB, raw_text BLOB).',
    '"t"."v" holds integers, so its type changed from UNION(number DOUBLE, text VARCHAR, blob BLOB, raw_text BLOB) to BIGINT.',
  ]);
});

it('copies a table with the name that its deletes might use', async () => {
  const { volume, copy, expectEqual } = await loaded(
    'CREATE TABLE removed (v); INSERT INTO removed VALUES (1)',
  );
  await copy.take(volume.commit("UPDATE removed SET v = 'a'"));
  await expectEqual();
});

it('finds a row by its key when a rebuild swaps the columns', async () => {
  const { volume, copy, expectEqual } = await loaded(
    'CREATE TABLE t (k INT PRIMARY KEY, v INT); INSERT INTO t VALUES (1, 2), (2, 1), (3, 3)',
    1,
  );
  await copy.take(
    volume.commit(
      'CREATE TABLE u (v INT, k INT PRIMARY KEY); INSERT INTO u SELECT v, k FROM t; DROP TABLE t; ALTER TABLE u RENAME TO t',
    ),
  );
  await expectEqual();
});

it('keeps a row that has the same bytes but another key after a rebuild', async () => {
  const { volume, copy, expectEqual } = await loaded(
    'CREATE TABLE t (k INT PRIMARY KEY, v INT); INSERT INTO t VALUES (1, 2)',
  );
  await copy.take(
    volume.commit(
      'CREATE TABLE u (v INT, k INT PRIMARY KEY); INSERT INTO u SELECT * FROM t; DROP TABLE t; ALTER TABLE u RENAME TO t',
    ),
  );
  await expectEqual();
  await copy.take(volume.commit('UPDATE t SET v = 3'));
  await expectEqual();
});

it('keeps apart the keys that JSON would confuse', async () => {
  const { volume, copy, expectEqual } = await loaded('CREATE TABLE t (k PRIMARY KEY, _rowid_)');
  await copy.take(
    volume.commit("INSERT INTO t (k) VALUES (9e999), (-9e999), (NULL), (NULL), (1), ('1'), (x'31'), ('31')"),
  );
  await copy.take(volume.commit('DELETE FROM t WHERE rowid IN (1, 3, 6)'));
  await expectEqual();
});

it('shows another connection no part of a snapshot or of a commit', async () => {
  const rows =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100) SELECT printf('%03000d', i) FROM n";
  const { volume, copy } = await opened(`CREATE TABLE t (v); INSERT INTO t ${rows}`, 30_000);
  /** Returns what a process would find after a crash at this point. */
  const afterCrash = async () => {
    await copy.session.run('ROLLBACK');
    return contentsOfCopy(copy.session.connection);
  };
  const snapshot = copy.linesOf({ kind: 'snapshot' });
  await copy.apply(snapshot.slice(0, 70));
  expect(await afterCrash()).toEqual({});
  await copy.restart();
  await copy.apply(snapshot.slice(snapshot.findIndex((line) => line.includes('"cursor"')) + 1));
  const before = await contentsOfSqlite(textRowsOf(volume.database));
  await copy.apply(copy.linesOf(volume.commit('UPDATE t SET v = rowid')).slice(0, 90));
  expect(await afterCrash()).toEqual(before);
});

it('notices a change of a row that it does not have', async () => {
  const { volume, copy } = await loaded('CREATE TABLE t (id INTEGER PRIMARY KEY); INSERT INTO t VALUES (1)');
  copy.linesOf(volume.commit('INSERT INTO t VALUES (2)'));
  await expect(copy.take(volume.commit('DELETE FROM t'))).rejects.toThrow(OutOfStep);
});

/** When a merge builds the source's new indexes: before the rows, or after them. */
import { expect, it, onTestFinished } from 'vitest';
import { Branches } from '../../../../support/features/diff/plain-merge.ts';

async function branch(base: string, source: string, target: string): Promise<Branches> {
  const branches = await Branches.of({ base, source, target });
  onTestFinished(() => branches.close());
  return Object.assign(branches, { asIs: true });
}

it('builds a vector index after the rows that correct an invalid vector', async () => {
  const branches = await branch(
    "CREATE TABLE t (id INTEGER PRIMARY KEY, v F32_BLOB(2)); INSERT INTO t VALUES (1, vector('[1,2,3]'))",
    "UPDATE t SET v = vector('[1,2]'); CREATE INDEX near ON t (libsql_vector_idx(v, 'dims=2'))",
    "INSERT INTO t VALUES (2, vector('[3,4]'))",
  );
  expect(await branches.merge()).toMatchObject({
    applied: true,
    schema: [{ kind: 'created', name: 'near' }],
  });
  expect(branches.target.rows('SELECT vector_extract(v) FROM t').flat()).toEqual(['[1,2]', '[3,4]']);
  expect(branches.target.rows('PRAGMA integrity_check')).toEqual([['ok']]);
});

it.each(['by_name', 'not_a_libsql_vector_idx'])(
  'names the row that violates the unique index %s',
  async (name) => {
    const branches = await branch(
      'CREATE TABLE t (id INTEGER PRIMARY KEY, name)',
      `CREATE UNIQUE INDEX ${name} ON t (name); INSERT INTO t VALUES (1, 'Ana')`,
      "INSERT INTO t VALUES (2, 'Ana')",
    );
    expect(await branches.merge()).toMatchObject({ applied: false, conflicts: [{ table: 't' }] });
  },
);

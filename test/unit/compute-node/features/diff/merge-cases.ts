/** Helpers for tests that merge two scripts' changes to a table `t`. */
import { expect, onTestFinished } from 'vitest';
import { Branches, contentsOf } from '../../../../support/features/diff/plain-merge.ts';

export const rebuild = (definition: string, select = '*', options = ''): string =>
  `CREATE TABLE n (${definition}) ${options}; INSERT INTO n SELECT ${select} FROM t; DROP TABLE t;
   PRAGMA legacy_alter_table = ON; ALTER TABLE n RENAME TO t; PRAGMA legacy_alter_table = OFF`;

export async function branchesOf(base: string, source: string, target = ''): Promise<Branches> {
  const branches = await Branches.of({ base, source, target });
  onTestFinished(() => branches.close());
  return branches;
}

/** Returns branches whose merges declare that the schema changes are no migration. */
export async function branchesAsIs(base: string, source: string, target = ''): Promise<Branches> {
  return Object.assign(await branchesOf(base, source, target), { asIs: true });
}

export const lines = ({ target }: Branches, sql = 'SELECT * FROM t ORDER BY 1'): string[] =>
  target.rows(sql).map((row) => row.join('|'));

/** Expects the merge to be rejected with the message, and to leave the target as it was. */
export async function expectRejected(branches: Branches, message: RegExp): Promise<void> {
  const before = contentsOf(branches.target);
  await expect(branches.merge('theirs')).rejects.toMatchObject({
    code: 'MERGE_CONFLICT',
    message: expect.stringMatching(message),
  });
  expect(contentsOf(branches.target)).toEqual(before);
}

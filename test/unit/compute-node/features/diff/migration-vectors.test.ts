import { expect, it, onTestFinished } from 'vitest';
import { enableVectors } from '../../../../../compute-node/features/vectors/extension.ts';
import { Branches } from '../../../../support/features/diff/plain-merge.ts';

it('merges a new vector index together with the rows that the source has corrected for it', async () => {
  const branches = await Branches.of({
    base: 'CREATE TABLE t (id INTEGER PRIMARY KEY, v F32_BLOB(2)); INSERT INTO t VALUES (1, zeroblob(12))',
    source: '',
  });
  onTestFinished(() => branches.close());
  const { source, target } = branches;
  enableVectors(source.lib);
  for (const { lib, db } of [source, target]) lib.addExtensions(db);
  source.run(`UPDATE t SET v = vector('[0,1]'); CREATE INDEX near ON t (libsql_vector_idx(v, 'dims=2'))`);
  target.run(`INSERT INTO t VALUES (2, vector('[1,0]'))`);
  expect(await branches.merge('abort', false, { asIs: true })).toMatchObject({ applied: true });
  expect(target.rows("SELECT id FROM vector_top_k('near', '[0,1]', 2)")).toEqual([[1n], [2n]]);
});

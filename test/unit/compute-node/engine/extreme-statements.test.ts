/** Statements of an unusual shape get a result or an error, and the engine goes on. */
import { expect, it } from 'vitest';
import { runQueries } from '../../../../compute-node/engine/volume/queries.ts';
import { openEngine } from '../../../support/engine/open-engine.ts';
import { CoreHarness, testLimits } from '../../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../../support/engine/engine-worker.ts';
import { MemoryVolume } from '../../../support/engine/memory-volume.ts';

it('reports the error of a statement that begins with much white space', async () => {
  const h = await CoreHarness.create();
  const sql = `${' \n'.repeat(500)}${'/* note */ '.repeat(100)}SELECT * FROM missing`;
  expect(h.errorOf(h.connect(), sql)?.message).toBe('no such table: missing');
});

it('has enough stack for the longest chain of generated columns that SQLite allows', async () => {
  const engine = await openEngine({
    volume: new MemoryVolume(),
    workerUrl: engineWorkerUrl,
    limits: testLimits,
  });
  try {
    const connection = await engine.connect({ readonly: false });
    const columns = Array.from({ length: 1_000 }, (_, i) => `c${i + 1} AS (c${i} + 1)`);
    const statements = [
      `CREATE TABLE t (c0, ${columns.join(', ')})`,
      'INSERT INTO t VALUES (1)',
      'SELECT c1000 FROM t',
    ];
    const results = await runQueries(
      connection,
      statements.map((sql) => ({ sql, args: [] })),
    );
    expect(results.at(-1)).toEqual([[1_001n]]);
  } finally {
    await engine.close();
  }
});

/** Vectors in the built SQL threads: the compiled kernel, reader threads, and dumps. */
import { afterEach, expect, it } from 'vitest';
import { writeDump } from '../../../../compute-node/features/dump/dump.ts';
import { type DumpSource, query } from '../../../../compute-node/sql-client/sql-client.ts';
import type { Engine } from '../../../../compute-node/engine/api.ts';
import { type TestEngineOptions, openEngine } from '../../../support/engine/open-engine.ts';
import { stepOf, testLimits } from '../../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../../support/engine/engine-worker.ts';
import { MemoryVolume } from '../../../support/engine/memory-volume.ts';

/** A value that takes long enough to move its statement to a reader thread. */
const SLOW_TWO =
  '(WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 300000) SELECT min(i) + 1 FROM n)';
const ROWS = "INSERT INTO t VALUES (1, vector16('[1,0]')), (2, vector16('[1,1]')), (3, vector16('[0,1]'))";
const search = (k: string): string => `SELECT id FROM vector_top_k('near', vector16('[0,1]'), ${k})`;

const opened: Engine[] = [];
afterEach(() => Promise.all(opened.splice(0).map((engine) => engine.close())));

async function open(options: Partial<TestEngineOptions> = {}) {
  const engine = await openEngine({
    volume: new MemoryVolume(),
    workerUrl: engineWorkerUrl,
    limits: testLimits,
    ...options,
  });
  opened.push(engine);
  const connection = await engine.connect({ readonly: false });
  const source: DumpSource = {
    run: async (statements, onEvent) => {
      const steps = statements.map(({ sql, args = [] }) => stepOf([sql, ...args]));
      await connection.run(steps, { consistency: 'strong', onEvent });
    },
  };
  return { source, values: async (sql: string) => (await query(source, sql)).flat() };
}

it('reaches the writer thread and a reader thread', async () => {
  let readers = 0;
  const { values } = await open({
    mayTakeReader: () => {
      readers += 1;
      return true;
    },
  });
  await values('CREATE TABLE t (id INTEGER PRIMARY KEY, v F16_BLOB(2))');
  await values(ROWS);
  await values('CREATE INDEX near ON t (libsql_vector_idx(v))');
  expect(await values(search(SLOW_TWO))).toEqual([3n, 2n]);
  expect(readers).toBeGreaterThan(0);
});

it('loads its own dump, with the same schema', async () => {
  const [from, to] = await Promise.all([open(), open()]);
  await from.values('CREATE TABLE t (id INTEGER PRIMARY KEY, v F16_BLOB(2))');
  await from.values(ROWS);
  await from.values("CREATE INDEX near ON t (libsql_vector_idx(v, 'metric=l2')) WHERE id <> 2");
  let dump = '';
  const write = (text: string): void => {
    dump += text;
  };
  await writeDump(from.source, write, { pattern: null, keepsRowids: false });
  for (const statement of dump.trim().split('\n')) await to.values(statement);
  expect(await to.values(search(SLOW_TWO))).toEqual([3n, 1n]);
  const schema = 'SELECT sql FROM sqlite_schema';
  expect(await to.values(schema)).toEqual(await from.values(schema));
});

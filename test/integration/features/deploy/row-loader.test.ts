/** A deployment's applier writes scattered rows of a table that is not cached, after a probe has loaded them. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { RowWriter } from '../../../../compute-node/features/deploy/apply/row-writer.ts';
import type { FollowedTable } from '../../../../compute-node/features/deploy/plan/table-plan.ts';
import { runAll } from '../../../../compute-node/features/deploy/plan/sql.ts';
import { SpillPool } from '../../../../compute-node/features/deploy/spill/spill-pool.ts';
import { openEngine } from '../../../support/engine/open-engine.ts';
import { testLimits } from '../../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../../support/engine/engine-worker.ts';
import { MemoryVolume } from '../../../support/engine/memory-volume.ts';
import { testSpill } from '../../../support/features/deploy/plain-deployment.ts';

const ROWS = 6_000;
const CHANGED = 100;
const TABLE = {
  ...{ target: { name: 't' }, source: { isShadow: false } },
  ...{ columns: ['id', 'x'], key: [0], copiedRowid: null, ownRowid: null },
} as unknown as FollowedTable;

it.each([
  { columns: '(id INTEGER PRIMARY KEY, x)', keyOf: BigInt },
  { columns: '(id TEXT PRIMARY KEY, x)', keyOf: String },
  { columns: '(id TEXT PRIMARY KEY, x) WITHOUT ROWID', keyOf: String },
])('waits for no page itself in a table $columns', async ({ columns, keyOf }) => {
  const volume = new MemoryVolume();
  const open = () => openEngine({ volume, workerUrl: engineWorkerUrl, limits: testLimits });
  const first = await open();
  await runAll(
    await first.connect({ readonly: false }),
    `CREATE TABLE t ${columns}`,
    `WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM g LIMIT ${ROWS}) INSERT INTO t SELECT i, hex(zeroblob(200)) FROM g`,
  );
  await first.close();
  const engine = await open();
  onTestFinished(() => engine.close());
  const connection = await engine.connect({ readonly: false, isApplier: true });
  const probe = await engine.connect({ readonly: true, isProbe: true });
  const writer = new RowWriter(
    connection,
    probe,
    TABLE,
    { source: 'a', target: 'b' },
    new SpillPool(testSpill()),
  );

  const keys = Array.from({ length: CHANGED }, (_, i) => keyOf(1 + ((i * 7_919) % ROWS)));
  await runAll(connection, 'SELECT * FROM sqlite_schema', 'BEGIN');

  // The probe returns although storage has not responded.
  let respond = (): void => {};
  const responded = new Promise<void>((resolve) => {
    respond = resolve;
  });
  const readPages = volume.readPages.bind(volume);
  vi.spyOn(volume, 'readPages').mockImplementation((at, pages) => responded.then(() => readPages(at, pages)));
  await expect(runAll(probe, 'SELECT x FROM t LIMIT 1')).rejects.toThrow(/interrupted/);
  respond();

  let ownReads = 0;
  const run = connection.run.bind(connection);
  vi.spyOn(connection, 'run').mockImplementation(async (steps, options) => {
    const before = volume.readRequests.length;
    const result = await run(steps, options);
    ownReads += volume.readRequests.length - before;
    return result;
  });
  const value = '1'.repeat(400);
  const refused = await writer.update(
    keys.map((key) => [
      [key, ''],
      [key, value],
    ]),
  );
  expect([refused, ownReads]).toEqual([[], 0]);
  expect(await runAll(connection, `SELECT count(*) FROM t WHERE x = '${value}'`)).toEqual([
    [BigInt(CHANGED)],
  ]);
});

/** A volume that ends must leave its thread in order, or the other volumes there lose their transactions. */
import { expect, it } from 'vitest';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { KIB } from '../../../../../src/base/limits.ts';
import { compiledSqlite } from '../../../../support/sqlite/compiled-sqlite.ts';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';

it('abandons a read with a slow client after any of its time slices', async () => {
  const lib = await SqliteLibrary.load(await compiledSqlite());
  for (let slices = 0, isWaiting = false; !isWaiting; slices += 1) {
    const h = await CoreHarness.create({ lib });
    h.tickMs = 5;
    h.startSteps(h.connect(), 'SELECT zeroblob(3000) FROM generate_series(1, 1000)');
    for (let i = 0; i < slices; i += 1) h.core.turn(0);
    isWaiting = !h.core.hasReady;
    expect(h.core.abandon(), `after ${slices} slices`).toBe(true);
  }
});

it('abandons a large commit that is waiting for the old versions of its pages', async () => {
  const h = await CoreHarness.create({ limits: { transactionMemoryBytes: 64 * KIB } });
  const c = h.connect();
  h.ok(c, 'CREATE TABLE t AS SELECT zeroblob(3000) AS v FROM generate_series(1, 60)');
  h.holdsLargeCommits = true;
  h.ok(c, 'UPDATE t SET v = randomblob(3000)');
  h.pages.clear(h.volume.vdl);
  h.onBlock = () => {
    throw new TidemarkError('UNAVAILABLE', 'the SQL engine was closed');
  };
  h.core.accept({ kind: 'large-part-wanted' });
  expect(h.core.abandon()).toBe(true);
});

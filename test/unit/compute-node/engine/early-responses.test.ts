/** A response waits only for the commits that it saw, so interactive writers are not slowed down. */
import { describe, expect, it } from 'vitest';
import { CoreHarness } from '../../../support/engine/core-harness.ts';
import { checkEarlyResponses } from '../../../support/engine/early-responses.ts';

describe('a response inside a transaction', () => {
  it.each([1, 2, 3, 4])(
    'that is sent early stays true whichever commits are lost (seed %i)',
    async (seed) => {
      expect(await checkEarlyResponses(seed)).toBeGreaterThan(0);
    },
  );

  it('does not wait for a commit that it saw nothing of', async () => {
    const h = await CoreHarness.create();
    const [a, b] = [h.connect(), h.connect()];
    h.ok(a, 'CREATE TABLE t (v)', 'CREATE TABLE u (v)');
    h.ok(b, 'INSERT INTO u VALUES (1)');
    h.volume.hold();
    h.ok(a, 'INSERT INTO t VALUES (1)');
    h.ok(b, 'BEGIN IMMEDIATE');
    const run = h.startSteps(b, 'SELECT v FROM u');
    h.finish(run);
    expect(h.output(run).lsn).toBeLessThanOrEqual(h.volume.vdl);
    const other = h.startSteps(b, 'SELECT v FROM t');
    h.finish(other);
    expect(h.output(other).lsn).toBe(h.volume.headLsn);
  });

  it.each(['PRAGMA data_version', 'SELECT * FROM pragma_data_version'])(
    'waits for the commit that %s reveals',
    async (sql) => {
      const h = await CoreHarness.create();
      const [a, b] = [h.connect(), h.connect()];
      h.ok(a, 'CREATE TABLE t (v)', 'CREATE TABLE u (v)');
      h.rows(b, sql);
      h.volume.hold();
      h.ok(a, 'INSERT INTO t VALUES (1)');
      h.ok(b, 'BEGIN IMMEDIATE');
      const run = h.startSteps(b, sql);
      h.finish(run);
      expect(h.output(run).lsn).toBeGreaterThan(h.volume.vdl);
    },
  );
});

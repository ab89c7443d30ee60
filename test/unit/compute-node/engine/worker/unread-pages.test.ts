/** An integrity check never reports a page as damaged because the read of that page was interrupted or failed. */
import { expect, it } from 'vitest';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';

/** Returns an engine with an empty cache, and a connection that has read only the schema. */
async function coldEngine(): Promise<{ h: CoreHarness; c: number }> {
  const filled = await CoreHarness.create();
  filled.ok(
    filled.connect(),
    'CREATE TABLE t (v)',
    'WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM g WHERE i<200) INSERT INTO t SELECT zeroblob(3000) FROM g',
  );
  const h = await CoreHarness.create({ volume: filled.volume, limits: { statementTimeoutMs: 1_000 } });
  const c = h.connect();
  h.ok(c, 'SELECT * FROM sqlite_schema');
  return { h, c };
}

it.each(['PRAGMA integrity_check', 'PRAGMA quick_check', 'SELECT (SELECT * FROM pragma_integrity_check)'])(
  '%s fails with the reason why a page was not read',
  async (sql) => {
    const { h, c } = await coldEngine();
    h.pageError = { code: 'NO_QUORUM', message: 'too few storage nodes respond' };
    expect(h.run(c, sql)[0]).toMatchObject({ rows: [], error: { code: 'NO_QUORUM' } });
    h.pageError = null;
    h.pageMs = 2_000;
    expect(h.run(c, sql)[0]).toMatchObject({ rows: [], error: { code: 'SQLITE_INTERRUPT' } });
    h.pageMs = 0;
    expect(h.rows(c, sql)).toEqual([['ok']]);
  },
);

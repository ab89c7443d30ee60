/**
 * Tests which reads move to another thread when storage is slow. A read replica must fetch pages after each
 * write at the primary.
 */
import { beforeEach, describe, expect, it } from 'vitest';
import { LongReads } from '../../../../compute-node/engine/worker/scheduling/long-reads.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

const SLOW_PAGE_MS = 15;

describe('a read whose pages come from storage', () => {
  let core: CoreHarness;
  let client: number;
  let offloaded: string[];

  beforeEach(async () => {
    const before = await CoreHarness.create();
    before.ok(before.connect(), 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
    const rows = 'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200) SELECT i, ';
    before.ok(before.connect(), `INSERT INTO t ${rows} zeroblob(3000) FROM n`);
    core = await CoreHarness.create({ volume: before.volume, longReads: new LongReads() });
    client = core.connect();
    offloaded = [];
    core.onOffload = ({ statement }) => {
      offloaded.push(statement.sql);
      return 'refused';
    };
  });

  it('stays in its thread while it waits for an index lookup', () => {
    core.pageMs = SLOW_PAGE_MS;
    expect(core.rows(client, 'SELECT id FROM t WHERE id = 150')).toEqual([[150n]]);
    expect(core.nowMs).toBeGreaterThan(2 * SLOW_PAGE_MS);
    expect(offloaded).toEqual([]);
  });

  it('moves to another thread when it keeps reading', () => {
    core.pageMs = SLOW_PAGE_MS;
    core.rows(client, 'SELECT sum(length(v)) FROM t');
    expect(offloaded).toHaveLength(1);
  });

  it('moves to another thread when storage responds slowly', () => {
    core.pageMs = 200;
    core.rows(client, 'SELECT id FROM t WHERE id = 150');
    expect(offloaded).toHaveLength(1);
  });
});

/** Statements on tables and indexes with random keys, which touch their pages in no order. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { EngineLimits } from '../../../../compute-node/engine/api.ts';
import { Overlay } from '../../../../compute-node/engine/worker/vfs/overlay.ts';
import { KIB, MIB } from '../../../../src/base/limits.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

const ROWS = 12_000;
const LIMITS = { pageCacheBytes: 16 * MIB, transactionMemoryBytes: 8 * MIB, maxTransactionBytes: null };
const TABLE = 'CREATE TABLE doc (id INTEGER PRIMARY KEY, key TEXT UNIQUE)';
const fill = (keyChars: number, count = ROWS): string =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})
   INSERT INTO doc (id, key) SELECT i, printf('%0${keyChars}d', i * 1640531 % 2654435) FROM n`;

async function withTable(limits: Partial<EngineLimits> = {}) {
  const h = await CoreHarness.create({ limits: { ...LIMITS, ...limits } });
  const c = h.connect();
  h.ok(c, TABLE);
  const set = vi.spyOn(Overlay.prototype, 'set');
  onTestFinished(() => set.mockRestore());
  return { h, c, writes: () => set.mock.calls.length };
}

describe("SQLite's own cache", () => {
  it('grows for a transaction that changes the same pages again and again, and shrinks after it', async () => {
    const { h, c, writes } = await withTable();
    h.ok(c, fill(100));
    expect(writes()).toBeLessThan(ROWS / 3);
    expect(h.rows(c, 'SELECT changes(), last_insert_rowid()')).toEqual([[BigInt(ROWS), BigInt(ROWS)]]);
    // A large cache would write no page before the commit.
    const before = writes();
    h.ok(c, 'BEGIN');
    h.ok(c, 'UPDATE doc SET id = -id WHERE id < 1000');
    expect(writes()).toBeGreaterThan(before + 100);
    h.ok(c, 'COMMIT');
    expect(h.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });

  it('stays within the memory of one transaction', async () => {
    const { h, c, writes } = await withTable({ transactionMemoryBytes: 512 * KIB });
    h.ok(c, fill(100));
    expect(writes()).toBeGreaterThan(ROWS / 2);
  });

  it('undoes a statement that fails after the cache has grown', async () => {
    const { h, c } = await withTable();
    h.ok(c, 'BEGIN');
    h.ok(c, `INSERT INTO doc VALUES (${ROWS}, 'first')`);
    expect(h.script(c, fill(100))?.message).toMatch(/UNIQUE constraint failed: doc.id/);
    h.ok(c, 'COMMIT');
    expect(h.rows(c, 'SELECT key FROM doc')).toEqual([['first']]);
    expect(h.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });
});

describe('a cold volume', () => {
  async function cold(script: string) {
    const warm = await CoreHarness.create({ limits: LIMITS });
    expect(warm.script(warm.connect(), script)).toBeNull();
    const h = await CoreHarness.create({ limits: LIMITS, volume: warm.volume });
    const c = h.connect();
    h.ok(c, 'SELECT count(*) FROM sqlite_schema');
    h.volume.readRequests.length = 0;
    return { h, c, requests: h.volume.readRequests };
  }

  it('fetches the leaves of an index together for a statement that misses many of them', async () => {
    const { h, c, requests } = await cold(`${TABLE}; ${fill(100)}`);
    h.ok(c, 'DELETE FROM doc WHERE id % 3 = 0');
    expect(requests.flatMap(({ pages }) => pages).length).toBeGreaterThan(600);
    expect(requests.length).toBeLessThan(120);
    expect(h.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });

  it('fetches single pages for point reads, however many there are', async () => {
    const { h, c, requests } = await cold(`${TABLE}; ${fill(100)}`);
    h.ok(c, 'SELECT key FROM doc WHERE id = 1');
    requests.length = 0;
    for (let i = 2; i <= 40; i += 1) h.ok(c, `SELECT key FROM doc WHERE id = ${i * 290}`);
    expect(requests.length).toBeGreaterThanOrEqual(39);
    expect(requests.filter(({ pages }) => pages.length > 1)).toEqual([]);
  });

  it('reads ahead across the interior pages of a tree with long keys', async () => {
    const { h, c, requests } = await cold(
      `CREATE TABLE doc (key TEXT PRIMARY KEY, id) WITHOUT ROWID; ${fill(400, 6_000)}`,
    );
    expect(h.rows(c, 'SELECT sum(id) FROM doc')).toEqual([[18_003_000n]]);
    expect(requests.length).toBeLessThan(requests.flatMap(({ pages }) => pages).length / 15);
  });
});

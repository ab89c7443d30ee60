/** Transactions, journals and sorts that leave memory, compared with plain SQLite. */
import { describe, expect, it } from 'vitest';
import type { EngineLimits } from '../../../../compute-node/engine/api.ts';
import { KIB, MIB } from '../../../../src/base/limits.ts';
import { CoreHarness, resultsOf } from '../../../support/engine/core-harness.ts';
import { openPlainDatabase } from '../../../support/sqlite/plain-sqlite.ts';

const SPILLING = { transactionMemoryBytes: 64 * KIB, maxTransactionBytes: null, pageCacheBytes: 512 * KIB };
const fill = (count: number): string =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})
   INSERT INTO event (code, amount, note) SELECT printf('%032d', (i * 7919 + (SELECT count(*) FROM event)) % 1000003), i % 100, printf('%.200c', char(97 + i % 26)) FROM n`;
const TABLE = 'CREATE TABLE event (id INTEGER PRIMARY KEY, code TEXT, amount INTEGER, note TEXT)';
const TOTAL = 'SELECT count(*), sum(amount) FROM event';

async function withEvents(limits: Partial<EngineLimits> = {}) {
  const h = await CoreHarness.create({ limits: { ...SPILLING, ...limits } });
  const c = h.connect();
  h.ok(c, TABLE);
  for (let i = 0; i < 10; i += 1) h.ok(c, fill(500));
  return { h, c, before: h.rows(c, TOTAL) };
}

describe('a transaction that leaves memory', () => {
  it('gives the results of plain SQLite, on its own connection and from storage', async () => {
    const h = await CoreHarness.create({ limits: SPILLING });
    const plain = await openPlainDatabase();
    plain.run('PRAGMA page_size = 4096');
    const c = h.connect();
    const scripts = [
      `${TABLE}; ${fill(8_000)}`,
      'UPDATE event SET amount = amount + 1',
      'CREATE UNIQUE INDEX event_code ON event (code, id); CREATE INDEX event_note ON event (note)',
      `CREATE VIRTUAL TABLE search USING fts5(code); INSERT INTO search SELECT code FROM event`,
      `BEGIN; UPDATE event SET note = upper(note); SAVEPOINT half; DELETE FROM event WHERE id % 2; ROLLBACK TO half; DELETE FROM event WHERE id % 3 = 0; COMMIT`,
      `BEGIN; DELETE FROM event; ${fill(3_000)}; ROLLBACK`,
      // The last row fails, and the statement is undone from its journal.
      'BEGIN; UPDATE event SET amount = 7 WHERE id < 3000',
      'UPDATE event SET note = id, id = iif(id = 8000, 1, id)',
      'COMMIT',
      `BEGIN; CREATE TABLE new (code TEXT, id INTEGER, amount, note, PRIMARY KEY (code, id)) WITHOUT ROWID; INSERT INTO new SELECT code, id, amount, note FROM event; DROP TABLE event; ALTER TABLE new RENAME TO event; COMMIT`,
      'VACUUM; UPDATE event SET amount = -amount; DELETE FROM event WHERE id > 4000; VACUUM',
    ];
    const query =
      'SELECT id, code, amount, substr(note, 1, 3), length(note) FROM event ORDER BY note, code, id';
    for (const script of scripts) {
      expect(h.script(c, script)?.message ?? null, script).toBe(plain.run(script));
      expect(h.rows(c, query).join('\n') === plain.rows(query).join('\n'), script).toBe(true);
    }
    expect(h.largeCommits).toBeGreaterThanOrEqual(10);
    const fresh = await CoreHarness.create({ volume: h.volume });
    const reader = fresh.connect();
    expect(fresh.rows(reader, 'PRAGMA integrity_check')).toEqual([['ok']]);
    for (const sql of [
      query,
      'PRAGMA page_count',
      `SELECT rowid FROM search('"${'7919'.padStart(32, '0')}"')`,
    ])
      expect(fresh.rows(reader, sql).join('\n') === plain.rows(sql).join('\n'), sql).toBe(true);
  });

  it.each([
    ['deltas, after it has fetched the old pages', null, 0.95, 1],
    ['whole pages, if it cannot fetch the old ones', { code: 'NO_QUORUM', message: 'down' }, 0, 0.5],
  ] as const)('is sent as %s', async (_, pageError, least, most) => {
    const h = await CoreHarness.create({ limits: { ...SPILLING, pageCacheBytes: 4 * MIB } });
    const c = h.connect();
    h.ok(c, TABLE, fill(50_000), 'BEGIN', 'UPDATE event SET amount = amount + 1 WHERE amount > 1');
    const total = h.rows(c, TOTAL);
    h.holdsLargeCommits = true;
    h.ok(c, 'COMMIT');
    h.pageError = pageError;
    h.holdsLargeCommits = false;
    h.turn();
    const changes = h.volume.mtrs.at(-1)?.mtr.changes ?? [];
    const share = changes.filter(({ kind }) => kind === 'delta').length / changes.length;
    expect(share).toBeGreaterThanOrEqual(least);
    expect(share).toBeLessThanOrEqual(most);
    const fresh = await CoreHarness.create({ volume: h.volume });
    expect(fresh.rows(fresh.connect(), TOTAL)).toEqual(total);
  });

  it('needs no more memory than a small one', async () => {
    const limits = { ...SPILLING, transactionMemoryBytes: MIB, sqlMemoryBytes: 0 };
    const h = await CoreHarness.create({ limits });
    const c = h.connect();
    // These 40 MB exceed the memory that a thread has without any budget.
    h.ok(
      c,
      'CREATE TABLE t (a)',
      'INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 10000) SELECT randomblob(4000) FROM n',
    );
    h.ok(c, 'BEGIN', 'UPDATE t SET a = zeroblob(4000)', 'ROLLBACK');
    expect(h.rows(c, 'SELECT count(a) FROM (SELECT DISTINCT a FROM t ORDER BY a)')).toEqual([[10_000n]]);
  });

  it('loses nothing when the quota is spent, wherever that happens', async () => {
    const { h, c, before } = await withEvents();
    const outcomes = new Set<string>();
    for (const kib of [8, 200, 700, 1_300, 2_000, 2_600, 8_000]) {
      const tight = await CoreHarness.create({
        volume: h.volume,
        limits: { ...SPILLING, tempBytes: kib * KIB },
      });
      const d = tight.connect();
      const [, first, all, total] = tight.run(
        d,
        'BEGIN',
        'UPDATE event SET amount = amount + 1 WHERE id = 1',
        'UPDATE event SET amount = amount + 1, id = id',
        TOTAL,
      );
      expect(first?.error).toBeNull();
      const [count, sum] = before[0] as [bigint, bigint];
      if (all?.error === null) expect(total?.rows).toEqual([[count, sum + count + 1n]]);
      else {
        expect(all?.error).toMatchObject({
          code: 'SQLITE_FULL',
          message: expect.stringContaining('--temp-bytes'),
        });
        // SQLite undoes only the statement if it can, and otherwise the transaction.
        if (total?.error === null) expect(total.rows).toEqual([[count, sum + 1n]]);
        else expect(total?.error?.code).toBe('TRANSACTION_LOST');
      }
      outcomes.add(all?.error?.code ?? 'ok');
      tight.run(d, 'ROLLBACK');
      expect(tight.rows(d, TOTAL)).toEqual(before);
      expect(tight.rows(d, 'PRAGMA integrity_check')).toEqual([['ok']]);
    }
    expect(outcomes).toEqual(new Set(['SQLITE_FULL', 'ok']));
    expect(h.rows(c, TOTAL)).toEqual(before);
  });

  it('obeys an explicit limit', async () => {
    const { h, c, before } = await withEvents({ maxTransactionBytes: 800 * KIB });
    expect(h.errorOf(c, 'UPDATE event SET amount = amount + 1')?.message).toContain('200 pages');
    expect(h.rows(c, TOTAL)).toEqual(before);
  });
});

describe('while a large commit is being sent', () => {
  async function sending() {
    const { h, c, before } = await withEvents();
    const vdl = h.volume.vdl;
    h.holdsLargeCommits = true;
    const run = h.startSteps(
      c,
      'UPDATE event SET amount = 1',
      TOTAL,
      'DELETE FROM event WHERE id > 10',
      TOTAL,
    );
    h.turn();
    const finish = () => {
      h.holdsLargeCommits = false;
      h.turn();
      return resultsOf(h.output(run), 4).map(({ rows, error }) => error ?? rows);
    };
    return { h, before, vdl, run, finish };
  }

  it('other clients read the previous state without waiting, also in a transaction', async () => {
    const { h, before, vdl, finish } = await sending();
    const other = h.connect();
    const read = h.startSteps(other, TOTAL, 'BEGIN', TOTAL);
    h.turn();
    expect(resultsOf(h.output(read), 3).map(({ rows }) => rows)).toEqual([before, [], before]);
    expect(h.output(read).lsn).toBeLessThanOrEqual(vdl);
    finish();
    expect(h.rows(other, TOTAL)).toEqual(before);
    h.ok(other, 'COMMIT');
    expect(h.rows(other, TOTAL)).toEqual([[10n, 10n]]);
  });

  it('other writers get SQLITE_BUSY, and its own batch waits as long as it takes', async () => {
    const { h, run, finish } = await sending();
    h.nowMs += 3_600_000;
    h.turn();
    expect(h.errorOf(h.connect(), 'DELETE FROM event')).toMatchObject({ code: 'SQLITE_BUSY' });
    expect(h.isDone(run)).toBe(false);
    expect(finish()).toEqual([[], [[5_000n, 5_000n]], [], [[10n, 10n]]]);
  });

  it('no page that was cached or fetched meanwhile outlives it', async () => {
    for (const isFetched of [false, true]) {
      const { h, c, before } = await withEvents({ pageCacheBytes: 16 * MIB });
      h.holdsLargeCommits = true;
      h.ok(c, 'UPDATE event SET amount = 2');
      if (isFetched) h.pages.clear(0);
      expect(h.rows(h.connect(), TOTAL)).toEqual(before);
      h.holdsLargeCommits = false;
      h.turn();
      h.turn();
      expect(h.rows(h.connect(), TOTAL)).toEqual([[5_000n, 10_000n]]);
    }
  });
});

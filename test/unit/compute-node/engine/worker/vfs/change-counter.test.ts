/** The change counter is not stored as data, but every connection still detects a stale cache by it. */
import { describe, expect, it } from 'vitest';
import { CoreHarness } from '../../../../../support/engine/core-harness.ts';

const FILL =
  "WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM g WHERE i<3000) INSERT INTO t(v) SELECT printf('%0400d', i) FROM g";

/** Returns two connections that both have the table's pages in their caches. */
async function rig() {
  const h = await CoreHarness.create({ limits: {} });
  const [a, b] = [h.connect(), h.connect()];
  h.ok(a, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)', "INSERT INTO t VALUES (1, 'first')");
  const read = (c: typeof a) => h.rows(c, 'SELECT v FROM t WHERE id = 1')[0]?.[0];
  expect([read(a), read(b)]).toEqual(['first', 'first']);
  return { h, a, b, read };
}

describe('the change counter', () => {
  it('adds no record to a commit that changes one page', async () => {
    const { h, a } = await rig();
    h.ok(a, "UPDATE t SET v = 'other' WHERE id = 1");
    expect(h.volume.mtrs.at(-1)?.mtr.changes.map(({ page }) => page)).toEqual([2]);
  });

  it('shows each connection what the other wrote', async () => {
    const { h, a, b, read } = await rig();
    for (let i = 0; i < 20; i += 1) {
      h.ok(i % 3 === 0 ? a : b, `UPDATE t SET v = 'v${i}' WHERE id = 1`);
      expect([read(a), read(b)]).toEqual([`v${i}`, `v${i}`]);
    }
  });

  it('counts a commit that left all pages as they were, as SQLite does', async () => {
    const { h, a, b, read } = await rig();
    const before = h.volume.mtrs.length;
    h.ok(
      a,
      'BEGIN',
      "UPDATE t SET v = 'other' WHERE id = 1",
      "UPDATE t SET v = 'first' WHERE id = 1",
      'COMMIT',
    );
    expect(h.volume.mtrs).toHaveLength(before);
    h.ok(b, "UPDATE t SET v = 'second' WHERE id = 1");
    expect(read(a)).toBe('second');
  });

  it.each([
    ['a replaced row', ["INSERT OR REPLACE INTO t VALUES (1, 'first')"]],
    ['a pragma that changes nothing', ['PRAGMA user_version = 0']],
    [
      'changes that were rolled back',
      ['BEGIN IMMEDIATE', 'SAVEPOINT s', 'DELETE FROM t', 'ROLLBACK TO s', 'COMMIT'],
    ],
  ])(
    'hides nothing after a commit that changed nothing, nor holds up a snapshot: %s',
    async (_, nothingNew) => {
      const { h, a, b, read } = await rig();
      const c = h.connect();
      h.ok(a, 'BEGIN');
      expect(read(a)).toBe('first');
      h.ok(b, ...nothingNew);
      expect(read(c)).toBe('first');
      h.ok(a, "INSERT INTO t VALUES (2, 'kept')", 'COMMIT');
      h.ok(c, "INSERT INTO t (v) VALUES ('next')");
      for (const each of [a, b, c]) {
        expect(h.rows(each, 'SELECT id, v FROM t')).toEqual([
          [1n, 'first'],
          [2n, 'kept'],
          [3n, 'next'],
        ]);
      }
    },
  );

  it('rises when a connection goes back before its own commit, and when it comes to it again', async () => {
    const h = await CoreHarness.create();
    // All clients use one handle; each returns it before the next connects.
    const once = (sql: string) => {
      const client = h.connect();
      const [result] = h.run(client, sql);
      h.disconnect(client);
      return result?.error?.message ?? result?.rows;
    };
    h.volume.hold();
    once('CREATE TABLE t (v)');
    expect(once('SELECT name FROM sqlite_schema')).toEqual([]);
    h.volume.release();
    expect(once('SELECT name FROM sqlite_schema')).toEqual([['t']]);
    h.volume.hold();
    once("INSERT INTO t VALUES ('late')");
    expect(once('SELECT v FROM t')).toEqual([]);
    h.volume.release();
    expect(once('SELECT v FROM t')).toEqual([['late']]);
    expect(once("INSERT INTO t VALUES ('later')")).toEqual([]);
    expect(once('PRAGMA integrity_check')).toEqual([['ok']]);
    expect(h.core.handles).toBe(1);
  });

  it('holds after commits and rollbacks larger than SQLite’s own cache', async () => {
    const { h, a, b, read } = await rig();
    h.ok(a, 'BEGIN', "UPDATE t SET v = 'mine' WHERE id = 1", FILL, FILL, 'COMMIT');
    expect(read(a)).toBe('mine');
    for (let i = 0; i < 6; i += 1) {
      h.ok(b, `UPDATE t SET v = 'v${i}' WHERE id = 1`);
      expect(read(a)).toBe(`v${i}`);
    }
    h.ok(a, 'BEGIN', FILL, 'ROLLBACK');
    h.ok(b, "UPDATE t SET v = 'last' WHERE id = 1");
    expect(read(a)).toBe('last');
  });

  it('changes data_version only for commits of other connections', async () => {
    const { h, a, b } = await rig();
    const version = () => h.rows(a, 'PRAGMA data_version')[0]?.[0];
    const before = version();
    h.ok(a, "UPDATE t SET v = 'mine' WHERE id = 1", FILL);
    expect(version()).toBe(before);
    h.ok(b, "UPDATE t SET v = 'theirs' WHERE id = 1");
    expect(version()).not.toBe(before);
  });
});

/** A volume's maximum size. */
import { expect, it } from 'vitest';
import { MaxSize } from '../../../../compute-node/engine/worker/handle/size-limit.ts';
import { KIB } from '../../../../src/base/limits.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

const MAX_PAGES = 100;
const FULL = { code: 'SQLITE_FULL', message: expect.stringContaining('maximum size of 400.0 KiB') };
const rows = (count: number) =>
  `INSERT INTO note (body) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count}) SELECT hex(randomblob(500)) FROM n`;

async function fullVolume(schema = '') {
  const h = await CoreHarness.create({
    limits: { transactionMemoryBytes: 64 * KIB, maxTransactionBytes: null },
  });
  const c = h.connect();
  h.configure({ maxBytes: MAX_PAGES * 4 * KIB });
  expect(h.script(c, `CREATE TABLE note (id INTEGER PRIMARY KEY, body); ${schema}`)).toBe(null);
  let count = 0;
  while (h.errorOf(c, rows(1)) === null) count += 1;
  const pages = () => Number(h.rows(c, 'PRAGMA page_count')[0]?.[0]);
  const isWhole = () => {
    expect(h.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
    expect(h.rows(c, 'SELECT count(*) FROM note')).toEqual([[BigInt(count)]]);
  };
  return { h, c, pages, isWhole };
}

it('refuses every kind of growth, and keeps nothing of it', async () => {
  const { h, c, pages, isWhole } = await fullVolume();
  expect(pages()).toBe(MAX_PAGES);
  for (const script of [
    rows(1),
    rows(5_000),
    'CREATE TABLE other (x)',
    'CREATE INDEX by_body ON note (body)',
    'UPDATE note SET body = body || body',
    `BEGIN; DELETE FROM note WHERE id = 1; ${rows(20)}; COMMIT`,
    `BEGIN; ${rows(20)}; DELETE FROM note WHERE id = 1; COMMIT`,
    `BEGIN; SAVEPOINT s; ${rows(5_000)}; RELEASE s; COMMIT`,
  ]) {
    expect(h.script(c, script), script).toMatchObject(FULL);
    h.script(c, 'ROLLBACK');
    isWhole();
  }
  h.ok(c, 'BEGIN CONCURRENT', rows(20));
  expect(h.errorOf(c, 'COMMIT')).toMatchObject(FULL);
  h.script(c, 'ROLLBACK');
  isWhole();
  expect(pages()).toBe(MAX_PAGES);
});

it('allows updates in place, temporary tables, and new rows in the space of deleted ones', async () => {
  const { h, c, pages } = await fullVolume();
  h.ok(
    c,
    'UPDATE note SET body = lower(body)',
    'CREATE TEMP TABLE own AS SELECT a.body FROM note a, note b LIMIT 2000',
  );
  h.ok(c, 'DELETE FROM note WHERE id <= 100', rows(90));
  expect(pages()).toBe(MAX_PAGES);
});

it('lets a deletion grow a full-text index or a log, up to twice the limit', async () => {
  const { h, c, pages } = await fullVolume(`
    CREATE VIRTUAL TABLE search USING fts5(body); CREATE TABLE gone (body);
    CREATE TRIGGER added AFTER INSERT ON note BEGIN INSERT INTO search (rowid, body) VALUES (new.id, new.body); END;
    CREATE TRIGGER removed AFTER DELETE ON note BEGIN
      DELETE FROM search WHERE rowid = old.id; INSERT INTO gone VALUES (zeroblob(20000));
    END`);
  h.ok(
    c,
    'DELETE FROM note WHERE id <= 2',
    'BEGIN IMMEDIATE',
    'SELECT 1 FROM note',
    'DELETE FROM note WHERE id <= 4',
    'COMMIT',
  );
  expect(pages()).toBeGreaterThan(MAX_PAGES);
  expect(h.errorOf(c, 'INSERT INTO gone VALUES (zeroblob(90000))')).toMatchObject(FULL);
  expect(h.errorOf(c, 'DELETE FROM note')).toMatchObject(FULL);
  h.ok(c, 'DROP TABLE gone', 'DROP TABLE note', 'VACUUM');
  expect(pages()).toBeLessThan(MAX_PAGES);
});

it.each([
  [90, 200],
  [150, 200],
  [500, 800],
])(
  'lets deletions grow %d KiB to %d KiB at a limit of 100 KiB, however often it is reopened',
  (fromKib, toKib) => {
    let sizeBytes = fromKib * KIB;
    for (let opening = 0; opening < 5; opening += 1) {
      const maxSize = new MaxSize();
      // A client can have the settings reloaded.
      for (const bytes of [100 * KIB, 100 * KIB]) maxSize.set(bytes);
      sizeBytes = maxSize.allowedBytes(sizeBytes, true);
      expect(sizeBytes).toBe(toKib * KIB);
    }
  },
);

it('shrinks a volume that is above a lowered limit', async () => {
  const { h, c, pages, isWhole } = await fullVolume();
  h.configure({ maxBytes: 64 * KIB });
  isWhole();
  h.ok(c, 'DELETE FROM note WHERE id % 2', 'VACUUM');
  expect(pages()).toBeLessThan(MAX_PAGES * 0.6);
  expect(h.errorOf(c, rows(20))?.code).toBe('SQLITE_FULL');
});

const WORDS = `(SELECT group_concat('w' || ((id * 7919 + value * 104729) % 50021), ' ') FROM json_each('[${[...Array(40).keys()]}]'))`;
const NOTES = `WITH RECURSIVE n(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n LIMIT 1000) SELECT id, ${WORDS} AS body FROM n`;

it.each([
  [1, '', 'WITH old AS (SELECT rowid FROM search WHERE rowid % 5 = 0) DELETE FROM search WHERE rowid IN old'],
  [0.2, '', 'DELETE FROM search WHERE rowid % 5 = 0'],
  [0.2, '', 'BEGIN CONCURRENT; SAVEPOINT a; DELETE FROM search WHERE rowid % 5 = 0; RELEASE a; COMMIT'],
  [
    1,
    "content=''",
    `INSERT INTO search (search, rowid, body) SELECT 'delete', * FROM (${NOTES}) WHERE id % 5 = 0`,
  ],
])(
  'deletes from a full-text index at a limit of %d times its size (case %#)',
  async (share, option, deletion) => {
    const h = await CoreHarness.create();
    const c = h.connect();
    const pages = () => Number(h.rows(c, 'PRAGMA page_count')[0]?.[0]);
    h.ok(
      c,
      `CREATE VIRTUAL TABLE search USING fts5(body, ${option})`,
      `INSERT INTO search (rowid, body) ${NOTES}`,
      'VACUUM',
    );
    const before = pages();
    h.configure({ maxBytes: Math.floor(before * share) * 4 * KIB });
    expect(h.script(c, deletion)).toBe(null);
    expect(pages()).toBeGreaterThan(before);
    expect(h.rows(c, 'SELECT count(*) FROM search')).toEqual([[800n]]);
    expect(h.errorOf(c, `INSERT INTO search (body) SELECT body FROM (${NOTES})`)?.code).toBe('SQLITE_FULL');
  },
);

it('does not let the trigger of many deletions grow a volume without end', async () => {
  const { h, c, pages } = await fullVolume(`CREATE TABLE gone (body);
    CREATE TRIGGER removed AFTER DELETE ON note BEGIN INSERT INTO gone VALUES (zeroblob(40000)); END`);
  h.configure({ maxBytes: 64 * KIB });
  for (let id = 1; id <= 40; id += 1) h.errorOf(h.connect(), `DELETE FROM note WHERE id = ${id}`);
  expect(pages()).toBeGreaterThan(1.8 * MAX_PAGES);
  expect(pages()).toBeLessThanOrEqual(2 * MAX_PAGES);
  h.ok(c, 'DROP TRIGGER removed', 'DELETE FROM note');
});

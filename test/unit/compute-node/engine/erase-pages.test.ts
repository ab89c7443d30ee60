import { describe, expect, it } from 'vitest';
import { toPageNumber } from '../../../../src/log/lsn.ts';
import { isAllZeros } from '../../../../src/log/packed-images.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

const PAGES = Array.from({ length: 20 }, (_, i) => i + 1);

async function vacuumed() {
  const h = await CoreHarness.create();
  const c = h.connect();
  h.ok(c, 'CREATE TABLE t (x)', 'CREATE TABLE big AS SELECT randomblob(100000)', 'DROP TABLE big', 'VACUUM');
  const erase = (): unknown => {
    h.core.accept({ kind: 'erase', pages: PAGES });
    h.turn();
    return h.messages.findLast((message) => message.kind === 'erased')?.isDone;
  };
  const withContent = (): number[] =>
    PAGES.filter((page) => !isAllZeros(h.volume.pageAt(toPageNumber(page), h.volume.headLsn).data));
  return { h, c, erase, withContent };
}

describe('erasing pages', () => {
  it('skips pages that the database has reused since they were chosen', async () => {
    const { h, c, erase, withContent } = await vacuumed();
    h.ok(c, 'INSERT INTO t VALUES (randomblob(10000))');
    expect(erase()).toBe(true);
    expect(withContent()).toEqual([1, 2, 3, 4]);
    h.ok(c, 'INSERT INTO t VALUES (randomblob(100000))');
    expect(h.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });

  it('waits for a transaction that has only read, which can still write', async () => {
    const { h, c, erase, withContent } = await vacuumed();
    h.ok(c, 'BEGIN', 'SELECT * FROM t');
    expect(erase()).toBe(false);
    h.ok(c, 'INSERT INTO t VALUES (1)', 'COMMIT');
    expect([erase(), withContent()]).toEqual([true, [1, 2]]);
  });

  it('waits for an import, whose pages lie beyond the end until its last commit', async () => {
    const { h, c, erase } = await vacuumed();
    h.ok(c, 'DROP TABLE t');
    h.core.accept({ kind: 'import-begin' });
    h.turn();
    expect(erase()).toBe(false);
  });
});

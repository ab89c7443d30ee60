/** Tests the estimate of what a page-shipping system would send, with logs small enough to sum by hand. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { BinaryLog } from '../../../../bench/wire/binary-log.ts';
import { changedBy } from '../../../../bench/wire/comparison.ts';
import {
  type CommitLog,
  type LoggedCommit,
  type Shipped,
  shipPages,
} from '../../../../bench/wire/page-shipping.ts';
import { anyId } from '../../../../bench/workloads/rows.ts';
import { toPageNumber } from '../../../../src/log/lsn.ts';
import { openPlainClient } from '../../../support/sqlite/plain-client.ts';

const PAGE_TWICE = 2 * 4_096;

/** Returns one commit every `everyMs`; each changes the pages listed for it. */
function commits(everyMs: number, pages: readonly (readonly number[])[]): LoggedCommit[] {
  return pages.map((changed, i) => ({
    timeMicros: 1_000_000 + i * everyMs * 1_000,
    pages: changed.map(toPageNumber),
  }));
}

const logOf = (logged: readonly LoggedCommit[], redoBytes = 0, redoMessages = 0) => ({
  commits: logged,
  redoBytes,
  redoMessages,
});

/** Counts pages only, without logs, and only for as long as the commits last. */
function ship(log: CommitLog, intervalMs: number): Shipped {
  return shipPages(log, 0, intervalMs, () => Number.NaN);
}

describe('pages shipped at checkpoints', () => {
  it('count once for an interval, however often they changed in it', () => {
    // Ten commits change one page in the first second. The last commit only marks the end of that second.
    const log = logOf(commits(100, [...new Array<number[]>(10).fill([7]), [8]]));
    expect(ship(log, 1_000)).toEqual({ pages: 0.1, bytes: PAGE_TWICE / 10, messages: 0.2 });
  });

  it('count again in the next one', () => {
    const log = logOf(commits(100, [...new Array<number[]>(10).fill([7]), [8]]));
    // Each of five intervals has two commits.
    expect(ship(log, 200).pages).toBe(0.5);
    // Each commit has an interval to itself.
    expect(ship(log, 100).pages).toBe(1);
  });

  it('leave out the interval that the log ends in', () => {
    const log = logOf(commits(100, [[1], [2], [3], [4], [5, 6, 7, 8, 9]]));
    expect(ship(log, 200).pages).toBe(1);
  });

  it('add nothing for intervals without commits', () => {
    const log = logOf([...commits(1, [[1], [2]]), { timeMicros: 11_000_000, pages: [toPageNumber(1)] }]);
    expect(ship(log, 1_000).pages).toBe(1);
  });

  it('are estimated from the workload when an interval is longer than the log', () => {
    const log = logOf(commits(100, new Array<number[]>(11).fill([7])));
    // Eleven commits in a second make 110 in ten.
    expect(shipPages(log, 0, 10_000, (count) => count / 2)).toMatchObject({ pages: 0.5 });
  });

  it('never increase with a longer interval', () => {
    const changes = fc.array(fc.array(fc.integer({ min: 1, max: 20 }), { minLength: 1, maxLength: 4 }), {
      minLength: 65,
      maxLength: 65,
    });
    fc.assert(
      fc.property(changes, (pages) => {
        const log = logOf(commits(10, pages));
        const shipped = [10, 20, 40, 80, 160, 320, 640].map((ms) => ship(log, ms).pages);
        expect(shipped).toEqual(shipped.toSorted((a, b) => b - a));
      }),
    );
  });
});

describe('the estimate of pages changed by random updates', () => {
  it('matches a simulated count', () => {
    const [leaves, updates, rounds] = [50, 80, 400];
    let counted = 0;
    for (let round = 0; round < rounds; round++) {
      counted += 1 + new Set(Array.from({ length: updates }, () => anyId(leaves))).size;
    }
    expect(counted / rounds / changedBy(updates, leaves)).toBeCloseTo(1, 1);
    expect(changedBy(1, leaves)).toBeCloseTo(2);
  });
});

describe('logs', () => {
  it('are written at each commit regardless of the interval, grouped as the commits were', () => {
    const log = logOf(commits(100, new Array<number[]>(11).fill([])), 1_100, 5);
    for (const intervalMs of [100, 1_000, 60_000]) {
      const { bytes, messages } = shipPages(log, 2_200, intervalMs, () => 0);
      expect(bytes).toBe(300);
      expect(messages).toBeCloseTo(10 / 11);
    }
  });

  it('of statements hold text and arguments', async () => {
    const binaryLog = new BinaryLog();
    const client = binaryLog.of(await openPlainClient());
    await client.run('CREATE TABLE t (v)', []);
    await client.run('INSERT INTO t VALUES (?)', ['abc']);
    await client.batch([{ sql: 'DELETE FROM t WHERE v = ?', args: [12] }], 'write');
    await client.transaction(async (inside) => void (await inside.query('SELECT v FROM t', [])), 'read');
    expect(binaryLog.bytes).toBe(18 + 27 + 27);
    await client.close();
  });
});

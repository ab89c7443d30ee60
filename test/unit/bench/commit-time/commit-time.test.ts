/** Tests how a commit's time is split into parts, using hand-written progress logs. */
import { describe, expect, it } from 'vitest';
import { PARTS, Progress, timeParts } from '../../../../bench/commit-time/parts.ts';
import { toLsn } from '../../../../src/log/lsn.ts';

function progress(...steps: readonly (readonly [lsn: number, atMs: number])[]): Progress {
  const made = new Progress();
  for (const [lsn, atMs] of steps) made.note(toLsn(lsn), atMs);
  return made;
}

describe('progress', () => {
  it('returns the time at which an LSN was first reached or passed', () => {
    const made = progress([10, 1], [20, 2], [15, 3], [20, 4], [30, 5]);
    expect([5, 10, 11, 20, 21, 30].map((lsn) => made.reachedMs(toLsn(lsn)))).toEqual([1, 1, 2, 2, 5, 5]);
    expect(made.reachedMs(toLsn(31))).toBeNaN();
  });
});

describe('parts of the time of commits', () => {
  // The second is submitted while the first is in flight, and waits for it.
  const log = {
    handedOver: progress([2, 1], [4, 2]),
    sent: progress([2, 1.5], [4, 8]),
    heldByOne: progress([2, 5], [4, 12]),
    durable: progress([2, 7], [4, 13]),
  };
  const commits = [
    { calledMs: 0, answeredMs: 8, lsn: toLsn(2) },
    { calledMs: 0, answeredMs: 14, lsn: toLsn(4) },
  ];

  it('are means that add up to the whole', () => {
    const parts = timeParts(commits, log, 3);
    expect(parts).toEqual({ engine: 2.5, batch: 3.25, network: 0.75, sync: 3, quorum: 1.5 });
    expect(PARTS.reduce((sum, part) => sum + parts[part], 0)).toBe((8 + 14) / 2);
  });

  it('are never negative, even if other journal writes took longer', () => {
    expect(timeParts(commits, log, 100)).toMatchObject({ network: 0, sync: 3.75 });
  });

  it('count a commit as stored once it is durable, even if the first acknowledgement was logged later', () => {
    const late = { ...log, heldByOne: progress([4, 20]) };
    expect(timeParts(commits, late, 3).quorum).toBe(0);
  });
});

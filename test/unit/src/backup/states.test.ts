import { expect, it } from 'vitest';
import { openingsAfter } from '../../../../src/backup/states.ts';
import { NO_EPOCH } from '../../../../src/log/epoch.ts';
import { toLsn } from '../../../../src/log/lsn.ts';
import type { Run } from '../../../../src/log/run.ts';

/** A run whose timestamps equal its LSNs. */
function run(openingLsn: number, lastLsn: number | null, parentLsn: number, more: Partial<Run> = {}): Run {
  const epoch = { number: 1, writerId: 'w' };
  return {
    epoch,
    firstLsn: openingLsn + 1,
    lastLsn,
    openedAtMicros: openingLsn,
    parent: { lsn: parentLsn },
    ...more,
  } as Run;
}

const WRITTEN = run(0, 5, 0);
const REOPENED = [WRITTEN, run(100, 100, 5), run(200, null, 100)];

it.each<[string, Run[], number, number, number[]]>([
  ['only openings', REOPENED, 5, 5, [100, 200]],
  ['an opening', REOPENED, 100, 100, [200]],
  ['a later commit in the same run', REOPENED, 4, 4, []],
  ['a commit in a later run', [WRITTEN, run(100, 101, 5), run(200, null, 101)], 5, 5, [100]],
  ['a backtrack', [WRITTEN, run(100, 100, 5), run(200, null, 3)], 5, 5, [100]],
  ['a commit that was undone', [WRITTEN, run(100, 101, 5), run(200, null, 5)], 5, 5, [100]],
  ['a commit that rolled-back disks lack', REOPENED, 6, 6, []],
  ["another history's opening", REOPENED, 100, 99, []],
  ['a merged opening', [run(0, 5, 0, { epoch: NO_EPOCH }), run(200, null, 5)], 100, 100, [200]],
  ['a merged commit', [run(0, 101, 0, { epoch: NO_EPOCH }), run(200, null, 101)], 100, 100, []],
])('finds the openings that show the same pages: %s', (_, runs, lsn, micros, expected) => {
  expect(openingsAfter(runs, { lsn: toLsn(lsn), micros }).map((opening) => opening.lsn)).toEqual(expected);
});

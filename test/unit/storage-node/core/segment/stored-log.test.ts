import { expect, test } from 'vitest';
import { type Lsn, NO_LSN } from '../../../../../src/log/lsn.ts';
import { StoredLog } from '../../../../../storage-node/core/segment/stored-log.ts';

const round = (endLsn: number, logBytes = 100) => ({ endLsn: endLsn as Lsn, logBytes });

test('the log is needed from where the oldest remembered round began', () => {
  const log = new StoredLog();
  for (const [endLsn, forgotten] of [
    [10, 0],
    [20, 0],
    [30, 1],
    [40, 2],
  ] as const)
    log.remember(round(endLsn), forgotten);
  expect(log.rounds.map(({ endLsn }) => endLsn)).toEqual([40]);
  expect(log.neededFrom).toBe(30);
  log.rebase(70 as Lsn);
  expect([log.neededFrom, log.rounds]).toEqual([70, []]);
});

test('deleted space is reclaimed once, when that is worthwhile', () => {
  const log = new StoredLog();
  for (let end = 10; end <= 50; end += 10) {
    log.grow(100);
    log.remember(round(end), end > 10 ? 1 : 0);
  }
  log.beginCollecting(20 as Lsn);
  log.endCollecting(0);
  expect(log.bytes).toBe(300);
  expect(log.takeDeleted(300)).toBeNull();
  log.beginCollecting(40 as Lsn);
  log.endCollecting(0);
  expect(log.takeDeleted(300)).toEqual({ afterLsn: NO_LSN, throughLsn: 40, bytes: 400 });
  expect(log.takeDeleted(1)).toBeNull();
  expect(log.bytes).toBe(100);
});

test('a restart continues with the last recorded size', () => {
  const log = new StoredLog();
  log.load([round(30), round(40)], 20 as Lsn, NO_LSN, 1_000);
  expect([log.bytes, log.neededFrom, log.lostThrough]).toEqual([1_000, 20, NO_LSN]);
  log.beginCollecting(20 as Lsn);
  log.endCollecting(50);
  expect(log.bytes).toBe(250);
});

import { expect, it } from 'vitest';
import { Backlog } from '../../../../../../compute-node/features/backup/upload/backlog.ts';
import { toLsn, toPageNumber } from '../../../../../../src/log/lsn.ts';

function backlogAfter(sizes: readonly number[]): Backlog {
  const backlog = new Backlog({ lsn: toLsn(0), micros: 0 }, { pieceBytes: 100, backlogBytes: 300 });
  for (const [i, size] of sizes.entries()) {
    const changes = [{ page: toPageNumber(1), kind: 'delta' as const, body: new Uint8Array(size) }];
    backlog.onSubmitted({ lsn: toLsn(i + 1), micros: i + 1, changes });
  }
  backlog.onVdl(toLsn(sizes.length));
  return backlog;
}

it('drops its oldest commits instead of growing', () => {
  expect(backlogAfter(Array(10).fill(100)).oldest()).toMatchObject({ from: { lsn: 7 }, to: { lsn: 8 } });
});

it('keeps one transaction that is larger than its bound, and those around it', () => {
  expect(backlogAfter([100, 4_000, 100]).start.lsn).toBe(0);
});

it('gives up all commits for the node’s budget, except those that are being uploaded', () => {
  const backlog = backlogAfter([100, 100, 10]);
  backlog.uploading = backlog.oldest();
  expect(backlog.shed()).toBe(backlog.uploading?.steps.length);
  expect([backlog.start.lsn, backlog.hasHole]).toEqual([0, true]);
  backlog.uploading = null;
  expect([backlog.shed(), backlog.start.lsn, backlog.durable.lsn]).toEqual([0, 3, 3]);
});

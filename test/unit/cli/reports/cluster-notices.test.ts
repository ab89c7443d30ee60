import { expect, it } from 'vitest';
import { ClusterNotices } from '../../../../cli/reports/cluster-notices.ts';
import { MIB } from '../../../../src/base/limits.ts';

const shortage = { path: '/data/az1-a', freeBytes: MIB, totalBytes: 900 * MIB, neededBytes: 384 * MIB };

it('reports a full disk once it persists, immediately at startup, and when it is resolved', () => {
  const notices = new ClusterNotices();
  const print = (output: typeof shortage | null) =>
    notices.take('az1-a', { kind: 'shortage', shortage: output });
  print(shortage);
  expect(notices.news()).toBeNull();
  print(shortage);
  print(shortage);
  expect(notices.news()?.text).toMatch(
    /az1-a has 1.0 MiB left on the disk of \/data\/az1-a, but 384.0 MiB are/,
  );
  print(shortage);
  expect(notices.news()).toBeNull();
  print(null);
  expect(notices.news()).toMatchObject({ isShort: false });
  print(shortage);
  expect(notices.news(true)).toMatchObject({ isShort: true });
});

it('reads as far as the slowest', () => {
  const notices = new ClusterNotices();
  expect(notices.percentRead).toBeNull();
  notices.take('az1-a', { kind: 'starting', percent: 60 });
  notices.take('az1-b', { kind: 'starting', percent: 10 });
  expect(notices.percentRead).toBe(10);
});

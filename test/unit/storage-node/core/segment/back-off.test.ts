import { expect, it } from 'vitest';
import { BackgroundWork } from '../../../../../storage-node/core/segment/background-work.ts';
import { PeerRotation } from '../../../../../storage-node/core/segment/peer-rotation.ts';

it('pauses a segment longer after each failure in a row, up to a minute', () => {
  const work = new BackgroundWork();
  let nowMs = 0;
  const pauses = Array.from({ length: 8 }, () => {
    const pauseMs = work.backOff(nowMs);
    nowMs += pauseMs;
    expect([work.isPaused(nowMs - 1), work.isPaused(nowMs)]).toEqual([true, false]);
    return pauseMs / 1_000;
  });
  expect(pauses).toEqual([1, 2, 4, 8, 16, 32, 60, 60]);
  expect(work.backOff(nowMs + 600_000)).toBe(1_000);
});

it('asks peers less often while all of them fail, and at the first pace after a success', () => {
  const peers = new PeerRotation();
  const warnings = Array.from({ length: 200 }, () => peers.fail(0, 200)).filter(Boolean);
  expect([warnings.length, peers.isDue(9_999), peers.isDue(10_000)]).toEqual([8, false, true]);
  peers.succeed();
  peers.fail(0, 200);
  expect(peers.isDue(200)).toBe(true);
});

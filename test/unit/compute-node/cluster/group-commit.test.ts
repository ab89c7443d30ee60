import { describe, expect, it } from 'vitest';
import { GroupCommit } from '../../../../compute-node/cluster/group-commit.ts';

const NOW = 1_000_000;

/** Returns a group commit whose fastest message took `quickestMs`, and all later ones `usualMs`. The last has just arrived. */
function seasoned(quickestMs: number, usualMs: number, crowd: number, messages = 100) {
  const group = new GroupCommit();
  group.onAcknowledged(quickestMs, crowd, 0);
  for (let i = 0; i < messages; i += 1) group.onAcknowledged(usualMs, crowd, NOW);
  return group;
}

function leftMs(group: GroupCommit, waiting: number, { inFlight = 0, inLine = 0, atMs = NOW } = {}) {
  group.onCommit(atMs, inLine);
  return group.leftMs(waiting, waiting + inFlight, atMs);
}

describe('a group commit', () => {
  it('never holds a single client or a complete crowd, however slow the machine is', () => {
    expect(leftMs(seasoned(1, 500, 1), 1)).toBe(0);
    expect(leftMs(seasoned(1, 500, 64), 64)).toBe(0);
  });

  it('holds nothing where the network dominates, so messages overlap', () => {
    const group = seasoned(20, 21, 64);
    group.onSent(NOW);
    expect(leftMs(group, 1, { inFlight: 10 })).toBe(0);
  });

  it('waits for the crowd in proportion to the round trips, without a limit', () => {
    const [fast, slow] = [1, 100].map((scale) => leftMs(seasoned(scale, 3 * scale, 64), 1));
    expect(fast).toBeCloseTo(5.5);
    expect(slow).toBeCloseTo(550, 1);
  });

  it('waits less the more of the crowd has come', () => {
    expect(leftMs(seasoned(1, 3, 64), 60)).toBeLessThan(leftMs(seasoned(1, 3, 64), 30));
  });

  it('does not hold a client that has paused', () => {
    expect(leftMs(seasoned(1, 3, 64), 1, { atMs: NOW + 6 })).toBe(0);
  });

  it('waits for the message in flight, but not through an outage', () => {
    const group = seasoned(1, 3, 1);
    group.onSent(NOW);
    expect(leftMs(group, 1, { inFlight: 1, atMs: NOW + 3 })).toBeGreaterThan(0);
    expect(group.leftMs(1, 2, NOW + 6)).toBe(0);
  });

  it('learns little from an outage', () => {
    const group = seasoned(1, 3, 64);
    group.onAcknowledged(10_000, 64, NOW);
    expect(leftMs(group, 1)).toBeLessThan(7);
  });

  it('adapts to a slower network after a while', () => {
    expect(leftMs(seasoned(1, 30, 64, 4_000), 1)).toBeGreaterThan(30);
    expect(leftMs(seasoned(1, 30, 64, 9_000), 1)).toBe(0);
  });

  it('waits for the next owner of the writer lock, for twice as long as one usually holds it', () => {
    const group = seasoned(1, 11, 1);
    for (let i = 100; i > 0; i -= 1) group.onCommit(NOW - 8 * i, 30);
    group.onSent(NOW - 8);
    expect(leftMs(group, 1, { inLine: 30 })).toBeCloseTo(16);
    expect(leftMs(group, 2, { inLine: 0, atMs: NOW + 8 })).toBe(0);
  });
});

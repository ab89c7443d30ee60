import { describe, expect, it } from 'vitest';
import { WriteTimes } from '../../../../storage-node/adapters/journal-write-times.ts';

const PAGE = 4_096;

function noted(elapsedMs: readonly number[]): WriteTimes {
  const times = new WriteTimes();
  for (const ms of elapsedMs) times.note(ms);
  return times;
}

describe('a write of the journal', () => {
  it('may block the event loop on a fast disk, unless it is large', () => {
    const busyMachine = noted([0.2, 5, 9, 3]);
    expect(new WriteTimes().mayHoldUp(PAGE)).toBe(true);
    expect(busyMachine.mayHoldUp(PAGE)).toBe(true);
    expect(busyMachine.mayHoldUp(1_000_000)).toBe(false);
  });

  it('may not block it on a slow disk, except for an occasional probe', () => {
    const slow = noted(Array.from({ length: 16 }, () => 8));
    const allowed = Array.from({ length: 640 }, () => slow.mayHoldUp(PAGE)).filter((may) => may);
    expect(allowed).toHaveLength(10);
    slow.note(0.3);
    expect(slow.mayHoldUp(PAGE)).toBe(true);
  });
});

import { describe, expect, it } from 'vitest';
import { SendWindow } from '../../../../compute-node/cluster/send-window.ts';

function noted(window: SendWindow, elapsedMs: number, times: number): number {
  for (let i = 0; i < times; i += 1) window.note(elapsedMs);
  return window.boxcars;
}

describe('the window of boxcars', () => {
  it('is open while they take as long as the quickest did', () => {
    expect(new SendWindow(4).boxcars).toBe(4);
    expect(noted(new SendWindow(4), 2, 100)).toBe(4);
  });

  it('closes to one while they wait for each other, and opens again', () => {
    const window = new SendWindow(4);
    window.note(1);
    expect(noted(window, 10, 8)).toBe(3);
    expect(noted(window, 10, 100)).toBe(1);
    expect(noted(window, 2.5, 100)).toBe(1);
    expect(noted(window, 1.5, 100)).toBe(4);
  });

  it('adapts to a different network after a while', () => {
    const window = new SendWindow(4);
    window.note(1);
    expect(noted(window, 30, 4_000)).toBe(1);
    expect(window.delayMs).toBeCloseTo(10);
    expect(noted(window, 30, 5_000)).toBe(4);
    expect(window.delayMs).toBeCloseTo(0);
  });
});

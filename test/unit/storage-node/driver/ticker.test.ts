import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { Ticker } from '../../../../storage-node/driver/ticker.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function started() {
  const node = { hasWork: false, ticks: [] as number[], seconds: 0, duringTick: () => {} };
  const onTick = (isSecond: boolean) => {
    node.ticks.push(performance.now());
    node.seconds += Number(isSecond);
    node.duringTick();
  };
  const ticker = new Ticker({ needsTick: () => node.hasWork, onTick, clock: nodeClock, timers: nodeTimers });
  ticker.start();
  const ticksWithin = (ms: number) => {
    vi.advanceTimersByTime(ms);
    return node.ticks.splice(0);
  };
  return { node, ticker, ticksWithin };
}

it('ticks once a second without work, and within a tenth of a second of new work', () => {
  const { node, ticker, ticksWithin } = started();
  expect(ticksWithin(2_450)).toEqual([100, 1_000, 2_000]);
  ticker.wakeIfNeeded();
  expect(ticksWithin(100)).toEqual([]);
  node.hasWork = true;
  ticker.wakeIfNeeded();
  expect(ticksWithin(500)).toEqual([2_600, 2_700, 2_800, 2_900, 3_000]);
  node.hasWork = false;
  expect(ticksWithin(1_000)).toEqual([3_100, 4_000]);
  expect(node.seconds).toBe(4);
});

it('stays stopped if a tick stops it', () => {
  const { node, ticker, ticksWithin } = started();
  node.duringTick = () => ticker.stop();
  expect(ticksWithin(1_000)).toEqual([100]);
  node.hasWork = true;
  ticker.wakeIfNeeded();
  expect(ticksWithin(2_000)).toEqual([]);
});

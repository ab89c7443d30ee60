import { expect, it } from 'vitest';
import type { DiskSpace } from '../../../../src/messages/status.ts';
import { Eraser } from '../../../../storage-node/driver/eraser.ts';
import { ManualTimers } from '../../../support/manual-timers.ts';

const MINUTE_MS = 60_000;

function setUp(isNewDirectory = true) {
  const timers = new ManualTimers();
  const segments = { deletions: 0, goneVolumes: () => () => true };
  const state = { nowMs: 0, passes: 0, isComplete: true, during: () => {}, disk: null as DiskSpace | null };
  const levels: string[] = [];
  new Eraser({
    withinMs: 60 * MINUTE_MS,
    isNewDirectory,
    core: { isReady: true, segments },
    async *pass() {
      state.during();
      yield;
      state.passes += 1;
      return state.isComplete;
    },
    gauges: state,
    clock: { now: () => ({ monotonicMs: state.nowMs, wallMicros: 0 }) },
    timers,
    logger: { log: (level) => void levels.push(level) },
    onError: (error) => expect.unreachable(error.message),
  });
  const passesAfter = async (minutes: number): Promise<number> => {
    for (let i = 0; i < minutes; i += 1) {
      state.nowMs += MINUTE_MS;
      await timers.pass(MINUTE_MS);
    }
    return state.passes;
  };
  return { segments, state, levels, passesAfter };
}

it('serves several deletions with one pass, and is idle otherwise', async () => {
  const { segments, passesAfter } = setUp();
  expect(await passesAfter(200)).toBe(0);
  segments.deletions += 1;
  await passesAfter(10);
  segments.deletions += 1;
  expect([await passesAfter(10), await passesAfter(200)]).toEqual([1, 1]);
});

it('makes a pass soon after a restart, and another for a deletion during it', async () => {
  const { segments, state, passesAfter } = setUp(false);
  state.during = () => {
    segments.deletions = 1;
  };
  expect([await passesAfter(7), await passesAfter(200)]).toEqual([1, 2]);
});

it.each([{ isComplete: false }, { disk: { freeBytes: 0, neededBytes: 1 } }])(
  'warns once at the deadline, and finishes later, with %j',
  async (obstacle) => {
    const { state, levels, passesAfter } = setUp(false);
    Object.assign(state, obstacle);
    await passesAfter(100);
    Object.assign(state, { isComplete: true, disk: null });
    await passesAfter(10);
    expect(levels).toEqual(['warn', 'info']);
  },
);

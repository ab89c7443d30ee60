import { expect, it } from 'vitest';
import { addEraser } from '../../../../storage-node/driver/eraser.ts';
import { manualJobs } from '../../../support/storage/manual-jobs.ts';

const MINUTE_MS = 60_000;

function setUp(isNewDirectory = true) {
  const { jobs, disk, start, pass } = manualJobs();
  const segments = { deletions: 0, goneVolumes: () => () => true };
  const state = { passes: 0, isComplete: true, during: () => {} };
  const levels: string[] = [];
  addEraser(jobs, {
    withinMs: 60 * MINUTE_MS,
    isNewDirectory,
    core: { isReady: true, segments },
    async *pass() {
      state.during();
      yield;
      state.passes += 1;
      return state.isComplete;
    },
    logger: { log: (level) => void levels.push(level) },
  });
  const started = start();
  const passesAfter = async (minutes: number): Promise<number> => {
    await started;
    for (let i = 0; i < minutes; i += 1) await pass(MINUTE_MS);
    return state.passes;
  };
  return { segments, state, disk, levels, passesAfter };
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

it.each([{ isComplete: false }, { freeBytes: 0 }])(
  'warns once at the deadline, and finishes later, with %j',
  async (obstacle) => {
    const { state, disk, levels, passesAfter } = setUp(false);
    Object.assign('freeBytes' in obstacle ? disk : state, obstacle);
    await passesAfter(100);
    state.isComplete = true;
    disk.freeBytes = disk.totalBytes;
    await passesAfter(10);
    expect(levels).toEqual(['warn', 'info']);
  },
);

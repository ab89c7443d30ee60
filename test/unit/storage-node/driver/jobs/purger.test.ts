import { expect, it } from 'vitest';
import { MIB } from '../../../../../src/base/limits.ts';
import { addPurger } from '../../../../../storage-node/driver/jobs/purger.ts';
import { manualJobs } from '../../../../support/storage/manual-jobs.ts';

async function started() {
  const { jobs, disk, start, pass, ...rest } = manualJobs();
  const node = Object.assign(rest.node, { hasWork: true, steps: 0 });
  const step = async (): Promise<boolean> => {
    node.steps += 1;
    return node.hasWork;
  };
  const use = { liveBytes: 0, historyBytes: 0, logBytes: 0, garbageBytes: 0, journalBytes: 0 };
  addPurger(jobs, [{ step }], () => use);
  await start();
  const stepsAt = async (freeMib: number, afterMs = 2_000): Promise<boolean> => {
    const before = node.steps;
    disk.freeBytes = freeMib * MIB;
    await pass(afterMs);
    return node.steps > before;
  };
  return { jobs, node, use, stepsAt };
}

it('purges only an idle node whose disk is short but has room for a compaction', async () => {
  const { jobs, node, stepsAt } = await started();
  expect([await stepsAt(500), await stepsAt(10), await stepsAt(300)]).toEqual([false, false, true]);
  node.isIdle = false;
  expect(await stepsAt(300)).toBe(false);
  node.isIdle = true;
  jobs.stop();
  expect(await stepsAt(300)).toBe(false);
});

it('goes on after the shortage until it has finished, or for ten minutes', async () => {
  const { node, stepsAt } = await started();
  expect([await stepsAt(300), await stepsAt(500), await stepsAt(500, 600_000)]).toEqual([true, true, false]);
  await stepsAt(300);
  node.hasWork = false;
  expect([await stepsAt(500), await stepsAt(500)]).toEqual([true, false]);
});

it('purges an idle node with much garbage, and again only once it has more', async () => {
  const { node, use, stepsAt } = await started();
  const stepsWith = (liveMib: number, garbageMib: number): Promise<boolean> => {
    Object.assign(use, { liveBytes: liveMib * MIB, garbageBytes: garbageMib * MIB });
    return stepsAt(500);
  };
  node.hasWork = false;
  expect([await stepsWith(1, 2), await stepsWith(1_000, 20), await stepsWith(1, 20)]).toEqual([
    false,
    false,
    true,
  ]);
  expect([await stepsWith(1, 20), await stepsWith(1, 2), await stepsWith(1, 20)]).toEqual([
    false,
    false,
    true,
  ]);
});

import { expect, it } from 'vitest';
import { MIB } from '../../../../src/base/limits.ts';
import { Purger } from '../../../../storage-node/driver/purger.ts';
import { ManualTimers } from '../../../support/manual-timers.ts';

function started() {
  const timers = new ManualTimers();
  const now = { monotonicMs: 0, wallMicros: 0 };
  const disk = { path: 'data', freeBytes: 0, totalBytes: 900 * MIB, neededBytes: 384 * MIB };
  const node = { isIdle: true, hasWork: true, steps: 0 };
  const step = async (): Promise<boolean> => {
    node.steps += 1;
    return node.hasWork;
  };
  const onError = (error: Error): never => {
    throw error;
  };
  const purger = new Purger({
    purges: [{ step }],
    gauges: { disk },
    driver: node,
    clock: { now: () => now },
    timers,
    onError,
  });
  const stepsAt = async (freeMib: number, afterMs = 2_000): Promise<boolean> => {
    const before = node.steps;
    disk.freeBytes = freeMib * MIB;
    now.monotonicMs += afterMs;
    await timers.pass(afterMs);
    return node.steps > before;
  };
  return { purger, node, stepsAt };
}

it('purges only an idle node whose disk is short but has room for a compaction', async () => {
  const { purger, node, stepsAt } = started();
  expect([await stepsAt(500), await stepsAt(10), await stepsAt(300)]).toEqual([false, false, true]);
  node.isIdle = false;
  expect(await stepsAt(300)).toBe(false);
  node.isIdle = true;
  await purger.stop();
  expect(await stepsAt(300)).toBe(false);
});

it('goes on after the shortage until it has finished, or for ten minutes', async () => {
  const { node, stepsAt } = started();
  expect([await stepsAt(300), await stepsAt(500), await stepsAt(500, 600_000)]).toEqual([true, true, false]);
  await stepsAt(300);
  node.hasWork = false;
  expect([await stepsAt(500), await stepsAt(500)]).toEqual([true, false]);
});

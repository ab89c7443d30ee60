/** A storage node's scheduler whose time, disk and load the test controls. */
import { vi } from 'vitest';
import { MIB } from '../../../src/base/limits.ts';
import { JobScheduler } from '../../../storage-node/driver/jobs/scheduler.ts';
import { ManualTimers } from '../manual-timers.ts';

export function manualJobs() {
  const timers = new ManualTimers();
  const now = { monotonicMs: 0, wallMicros: 0 };
  const disk = { path: 'data', freeBytes: 900 * MIB, totalBytes: 1_000 * MIB, neededBytes: 384 * MIB };
  const node = { isIdle: true };
  const readSpace = vi.fn(async () => disk);
  const fail = (error: Error): void => {
    throw error;
  };
  const [onFatal, onStoreFault] = [vi.fn(fail), vi.fn(fail)];
  const jobs = new JobScheduler({
    gauges: { disk },
    readSpace,
    clock: { now: () => now },
    timers,
    onFatal,
    onStoreFault,
  });
  vi.spyOn(jobs.idleness, 'isIdle', 'get').mockImplementation(() => node.isIdle);
  /** Advances the time, with one tick at its end. */
  const pass = async (ms: number): Promise<void> => {
    now.monotonicMs += ms;
    jobs.onTick();
    await timers.pass(ms);
  };
  const start = (): Promise<void> => {
    jobs.start();
    return timers.pass(0);
  };
  return { jobs, timers, now, disk, node, readSpace, onFatal, onStoreFault, start, pass };
}

import { expect, it, vi } from 'vitest';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { MIB } from '../../../../../src/base/limits.ts';
import type { Steps } from '../../../../../storage-node/driver/jobs/scheduler.ts';
import { TableScrub } from '../../../../../storage-node/driver/jobs/table-scrub.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { manualJobs } from '../../../../support/storage/manual-jobs.ts';

async function* repeating(step: () => unknown): Steps {
  for (;;) {
    await step();
    yield 10;
  }
}

const never = (): Promise<void> => new Promise(() => {});

it('runs a job while another one is in a long step, and none after the stop', async () => {
  const { jobs, timers, start, pass } = manualJobs();
  const step = vi.fn();
  jobs.add(repeating(never));
  jobs.add(repeating(step));
  await start();
  await pass(10);
  jobs.stop();
  expect(timers.pending).toBe(0);
  await pass(10);
  expect(step).toHaveBeenCalledTimes(2);
});

it('waits for running steps, but after a failure not for one that may hang', async () => {
  const { jobs, start, pass } = manualJobs();
  let finish = (): void => {};
  jobs.add(repeating(never), { mayHang: true });
  jobs.add(repeating(() => new Promise<void>((resolve) => (finish = resolve))));
  await start();
  jobs.stop();
  const ended: boolean[] = [];
  for (const hasFailed of [false, true]) void jobs.ended(hasFailed).then(() => ended.push(hasFailed));
  await pass(10);
  expect(ended).toEqual([]);
  finish();
  await pass(10);
  expect(ended).toEqual([true]);
});

it.each([
  ['IO_ERROR', false, 'onFatal'],
  ['CORRUPT', false, 'onStoreFault'],
  ['IO_ERROR', true, 'onStoreFault'],
] as const)('reports %s once (blamesStore: %s) to %s', async (code, blamesStore, report) => {
  const rig = manualJobs();
  const error = new TidemarkError(code, 'failed');
  rig[report].mockImplementation(() => {});
  rig.jobs.add(
    repeating(() => Promise.reject(error)),
    { blamesStore },
  );
  await rig.start();
  await rig.pass(10);
  expect(rig[report].mock.calls).toEqual([[error]]);
});

it('is as idle as the node, and short of space regardless of that', () => {
  const { jobs, disk, node } = manualJobs();
  node.isIdle = false;
  expect(jobs.load()).toBe('busy');
  node.isIdle = true;
  expect(jobs.load()).toBe('idle');
  disk.freeBytes = 20 * MIB;
  expect(jobs.load()).toBe('short');
});

it('offers a rewrite all the space that is free right now, less a reserve', async () => {
  const { jobs, disk, readSpace } = manualJobs();
  readSpace.mockResolvedValue({ ...disk, freeBytes: 120 * MIB });
  expect(await jobs.spareBytes()).toBe(104 * MIB);
  readSpace.mockRejectedValue(new Error('EIO'));
  expect(await jobs.spareBytes()).toBe(884 * MIB);
});

it('rests between two steps only while the node has rivals', async () => {
  const { jobs, timers } = manualJobs();
  const after = vi.spyOn(timers, 'after');
  await jobs.pause();
  jobs.noteServing(0);
  vi.spyOn(jobs, 'nowMs', 'get').mockReturnValue(3);
  await Promise.all([jobs.pause(), timers.pass(33)]);
  expect(after.mock.calls.map(([ms]) => ms)).toEqual([33]);
});

it('keeps up with bulk writes through the pauses between their commits', () => {
  const { jobs } = manualJobs();
  const rivalsAfter = (ms: number) => {
    vi.spyOn(jobs, 'nowMs', 'get').mockReturnValue(jobs.nowMs + ms);
    jobs.noteServing(0);
    return jobs.rivals();
  };
  jobs.noteServing(MIB);
  expect([rivalsAfter(20_000), rivalsAfter(20_000)]).toEqual(['bulk', 'some']);
});

it('scrubs the tables daily or on request, and reports one that fails twice', async () => {
  const { jobs, onStoreFault, start, pass } = manualJobs();
  onStoreFault.mockImplementation(() => {});
  const faultOf = vi.fn(async (): Promise<string | null> => null).mockResolvedValueOnce('a block');
  const tables = { list: async () => [{ name: '7.ldb', sizeBytes: 1 }], faultOf };
  const scrub = new TableScrub(jobs, { tables, unchecked: [] }, silentLogger);
  await start();
  await pass(3_600_000);
  expect(faultOf).not.toHaveBeenCalled();
  for (const ms of [23 * 3_600_000, 3_000, 1]) await pass(ms);
  expect(scrub).toMatchObject({ isRunning: false, checkedBytes: 1, findings: [] });
  faultOf.mockResolvedValue('a block');
  scrub.checkSoon();
  for (const ms of [100, 3_000]) await pass(ms);
  expect(scrub.findings).toEqual(['file 7.ldb: a block damaged']);
  expect(onStoreFault).toHaveBeenCalledOnce();
});

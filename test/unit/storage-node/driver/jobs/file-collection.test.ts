import { expect, it } from 'vitest';
import { addFileCollection } from '../../../../../storage-node/driver/jobs/file-collection.ts';
import { manualJobs } from '../../../../support/storage/manual-jobs.ts';

async function rig() {
  const calls: string[] = [];
  const collector = {
    deleteDead: async (): Promise<void> => void calls.push('delete'),
    rewrite: async (): Promise<void> => void calls.push('rewrite'),
    stop: async (): Promise<void> => void calls.push('stop'),
  };
  const { jobs, start, pass } = manualJobs();
  addFileCollection(jobs, collector, 50);
  await start();
  return { jobs, calls, pass };
}

it('deletes the dead files before it rewrites any, and runs one pass at a time', async () => {
  const { calls, pass } = await rig();
  await Promise.all([pass(50), pass(50)]);
  expect(calls).toEqual(['delete', 'rewrite']);
});

it('stops the collector with the scheduler', async () => {
  const { jobs, calls, pass } = await rig();
  jobs.stop();
  await pass(50);
  expect(calls).toEqual(['stop']);
});

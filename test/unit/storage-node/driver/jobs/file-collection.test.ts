import { expect, it } from 'vitest';
import { addFileCollection } from '../../../../../storage-node/driver/jobs/file-collection.ts';
import { manualJobs } from '../../../../support/storage/manual-jobs.ts';

async function rig() {
  const calls: string[] = [];
  const collectors = ['pages', 'log'].map((name) => ({
    deleteDead: async (): Promise<void> => void calls.push(`delete ${name}`),
    rewrite: async (): Promise<void> => void calls.push(`rewrite ${name}`),
    stop: async (): Promise<void> => void calls.push(`stop ${name}`),
  }));
  const { jobs, start, pass } = manualJobs();
  addFileCollection(jobs, { collectors: () => collectors, intervalMs: 50 });
  await start();
  return { jobs, collectors, calls, pass };
}

it('deletes the dead files of both stores before it rewrites any, and runs one pass at a time', async () => {
  const { calls, pass } = await rig();
  await Promise.all([pass(50), pass(50)]);
  expect(calls).toEqual(['delete pages', 'delete log', 'rewrite pages', 'rewrite log']);
});

it("deletes one store's dead files while the other one's are being rewritten", async () => {
  const { calls, collectors, pass } = await rig();
  collectors[0]!.rewrite = () => new Promise(() => calls.push('rewrite pages'));
  await pass(50);
  await pass(50);
  expect(calls).toEqual(['delete pages', 'delete log', 'rewrite pages', 'delete log']);
});

it('stops the collectors with the scheduler', async () => {
  const { jobs, calls, pass } = await rig();
  jobs.stop();
  await pass(50);
  expect(calls).toEqual(['stop pages', 'stop log']);
});

/** A storage node with `--join` has its list from the cluster, so only the operator's `node add` makes it a member. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { whyNotVoting } from '../../src/messages/voting.ts';
import { MAIN, RealCluster, SHARED_PROCESS } from '../support/processes/real-cluster.ts';
import { storageStatus } from '../support/processes/storage-status.ts';

let real: RealCluster;
beforeAll(async () => {
  real = await RealCluster.start({ separate: [] });
});
afterAll(() => real.destroy());

const add = (entry: string) =>
  promisify(execFile)(process.execPath, [MAIN, 'node', 'add', entry, '--url', real.url()]);
const votes = async (node: string) => whyNotVoting(await storageStatus(node, real.addressOf(node))) === null;

it('is admitted by its peers only once it is added', async () => {
  await real.startSpare('az1-c', { TIDEMARK_NODES: '', TIDEMARK_JOIN: real.url() });
  const isIgnored = async () => /az1-c at \S+ is ignored until/.test(await real.log(SHARED_PROCESS));
  await expect.poll(async () => (await isIgnored()) || (await votes('az1-c'))).toBe(true);
  expect([await isIgnored(), await votes('az1-c')]).toEqual([true, false]);
  await add(real.listEntry('az1-c'));
  await expect.poll(() => votes('az1-c')).toBe(true);
});

it('cannot be added under another cluster name, and the error names the setting', async () => {
  await real.startSpare('az2-c', { TIDEMARK_CLUSTER_NAME: 'staging' });
  await expect(add(real.listEntry('az2-c'))).rejects.toMatchObject({
    stderr: expect.stringMatching(/belongs to the cluster "staging".*has no cluster name.*--cluster-name/s),
  });
});

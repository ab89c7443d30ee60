/** A storage node with `--join` has its list from the cluster, so only the operator's `node add` makes it a member. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { whyNotVoting } from '../../src/messages/voting.ts';
import { freePort } from '../support/network/free-port.ts';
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

it('can share its process with another that joins', async () => {
  const ids = ['az3-c', 'az3-d'];
  const addresses = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  const own = [`--node-id=${ids}`, '--az=az3', `--listen=${addresses}`, `--data=${real.directory}`];
  const child = spawn(
    process.execPath,
    [MAIN, 'storage-node', `--join=${real.url()}`, '--journal-bytes=16MiB', ...own],
    {
      stdio: ['ignore', 'pipe', 'ignore'],
    },
  );
  const ended = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await ended;
  });
  expect(String(await Promise.race([once(child.stdout, 'data'), ended]))).toContain('"failed":[]');
  for (const [i, id] of ids.entries()) {
    await add(`${id}=az3@${addresses[i]}`);
    await expect.poll(async () => whyNotVoting(await storageStatus(id, addresses[i]!))).toBeNull();
    expect(existsSync(join(real.directory, id, 'joined-nodes.txt'))).toBe(true);
  }
});

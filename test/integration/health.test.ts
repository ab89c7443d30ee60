/** Tests what an operator waits for between the restarts of two storage nodes. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { MAIN, RealCluster, STORAGE_NODES } from '../support/processes/real-cluster.ts';

it('a storage node is up by itself, and votes once its peers have responded', async () => {
  const real = await RealCluster.start({ environment: { TIDEMARK_JOURNAL_BYTES: '8MiB' } });
  onTestFinished(() => real.destroy());
  const [first, ...others] = STORAGE_NODES;
  const health = async (...flags: string[]): Promise<string> => {
    const args = [MAIN, 'health', '--storage-node', real.addressOf(first), ...flags];
    return (await promisify(execFile)(process.execPath, args)).stdout;
  };
  await real.killAll();
  await real.startStorage(first);
  expect(await health()).toContain('is up');
  await expect(health('--voting')).rejects.toThrow(/does not vote yet: too few of its peers have responded/);
  await Promise.all(others.map((name) => real.startStorage(name)));
  await expect.poll(() => health('--voting')).toContain('is up');
});

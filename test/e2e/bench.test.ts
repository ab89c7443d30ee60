/** `tidemark bench` on a cluster of its own, which further compute nodes must be able to join. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { MAIN } from '../support/processes/real-cluster.ts';

it('measures distant zones, the client in process and both baselines', async () => {
  const amounts = ['--seconds', '0.3', '--warm-up', '0', '--rounds', '1', '--clients', '1'];
  const args = [MAIN, 'bench', '--full', ...amounts, '--peers', 'none', '--storage-processes', '1'];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  for (const part of ['Tidemark, in process', 'a round trip of 2 ms away', 'Baseline, TCP', 'Baseline, gRPC'])
    expect(stdout).toContain(part);
});

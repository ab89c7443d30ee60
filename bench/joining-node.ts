/** A compute node that a suite adds to its running cluster. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { COMPUTE_NODE_ARGS } from '../client/local-cluster/memory-shares.ts';
import { formatNodeList } from '../src/register/node-list.ts';
import type { OwnCluster, SuiteContext } from './suite.ts';

/** Resolves when the node is ready. It stops when the suite ends. */
export async function joinComputeNode(
  context: SuiteContext,
  { commandPath, nodes, clusterName }: OwnCluster,
  args: readonly string[],
): Promise<{ readonly url: string }> {
  const command = [
    ...COMPUTE_NODE_ARGS,
    commandPath,
    'compute-node',
    '--port=0',
    `--nodes=${formatNodeList(nodes)}`,
    `--cluster-name=${clusterName}`,
  ];
  // The cluster has no TLS, even if the environment configures certificates.
  const env = Object.entries(process.env).filter(([name]) => !/^TIDEMARK_(TLS|HTTPS)_/.test(name));
  // The IPC channel makes the child exit when this process ends.
  const child = spawn(process.execPath, [...command, '--log-level=warn', ...args], {
    stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
    env: { ...Object.fromEntries(env), TIDEMARK_CACHE_DIR: context.scratch },
  });
  const exited = once(child, 'exit');
  context.closeLater(async () => {
    child.kill('SIGTERM');
    await exited;
  });
  for await (const line of createInterface({ input: child.stdout! }))
    if (line.includes('"ready":true')) return JSON.parse(line) as { url: string };
  throw new Error('a joining node exited before it was ready');
}

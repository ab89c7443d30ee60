/** Keeps a compute node in line with its cluster's protections, by starting it again or stopping it when they change. */
import { isTidemarkError } from '../../src/base/errors.ts';
import type { ComputeNodeConfig } from '../server/config.ts';
import { type RunningComputeNode, startComputeNode } from './start.ts';

export interface KeptComputeNode {
  readonly url: string;
  /** The store to which the node uploads, if any. */
  readonly backupUrl: string | undefined;
  /** What the operator must do about a protection, if anything. */
  readonly problem: string | undefined;
  /** Resolves with the reason if the node has stopped by itself. */
  readonly failed: Promise<unknown>;
  readonly close: RunningComputeNode['close'];
}

/** Rejects as `startComputeNode` does. */
export async function runComputeNode(config: ComputeNodeConfig): Promise<KeptComputeNode> {
  const first = await startComputeNode(config);
  let current: Promise<RunningComputeNode | null> = Promise.resolve(first);
  let isClosing = false;

  const restart = async (running: RunningComputeNode): Promise<RunningComputeNode | null> => {
    config.logger.log('info', "starting again, because the cluster's backup settings have changed");
    await running.close();
    while (!isClosing) {
      try {
        return await startComputeNode({ ...config, port: first.port, isRestart: true });
      } catch (error) {
        if (!isTidemarkError(error, 'NO_QUORUM')) throw error;
      }
    }
    return null;
  };

  const follow = async (): Promise<void> => {
    for (let running = await current; running !== null; running = await current) {
      const refusal = await running.node.outdated;
      if (isClosing) return;
      current =
        refusal === null
          ? restart(running)
          : running.close({ handsOver: false, waitsForClients: false }).then(() => Promise.reject(refusal));
    }
  };

  return {
    url: first.url,
    backupUrl: first.node.backupUrl,
    problem: first.node.problem ?? undefined,
    failed: new Promise((resolve) => void follow().catch(resolve)),
    close: async (how) => {
      isClosing = true;
      await (await current)?.close(how);
    },
  };
}

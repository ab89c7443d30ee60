/**
 * A storage node reads its whole store before it serves, which can take minutes. A compute node that starts
 * meanwhile waits as long as such nodes report that they are starting. It does not wait for unreachable ones.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import { type StartProgress, startProgressOf } from '../../src/adapters/grpc/starting-server.ts';
import { isTidemarkError } from '../../src/base/errors.ts';
import { percentOf } from '../../src/base/format-bytes.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';
import { NO_VOLUME } from '../../src/messages/status.ts';

const PAUSE_MS = 1_000;
const STATUS_TIMEOUT_MS = 2_000;

type State = 'serves' | 'away' | StartProgress;

/**
 * Retries `attempt` while it lacks a quorum and storage nodes are starting. `onWaiting` receives their names
 * and progress before each retry.
 */
export async function awaitStorage<T>(
  nodes: readonly ClusterNode[],
  attempt: () => Promise<T>,
  onWaiting: (who: string) => void,
  tls: Tls | null = null,
): Promise<T> {
  let isLastTry = false;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (!isTidemarkError(error, 'NO_QUORUM')) throw error;
      const states = await Promise.all(nodes.map((node) => stateOf(node, tls)));
      const starting = nodes.flatMap(({ nodeId }, i) => {
        const state = states[i] as State;
        return typeof state === 'string' ? [] : [startingText(nodeId, state)];
      });
      // The nodes may have finished starting while this attempt failed.
      const mayHaveStarted = !isLastTry && states.includes('serves');
      if (starting.length === 0 && !mayHaveStarted) throw error;
      isLastTry = starting.length === 0;
      if (!isLastTry) onWaiting(`storage nodes are starting: ${starting.join(', ')}`);
      await sleep(PAUSE_MS);
    }
  }
}

function startingText(nodeId: string, { doneBytes, totalBytes }: StartProgress): string {
  return totalBytes === 0 ? nodeId : `${nodeId} ${percentOf(doneBytes, totalBytes)}`;
}

async function stateOf(node: ClusterNode, tls: Tls | null): Promise<State> {
  const client = new GrpcStorageNodeClient(node, undefined, tls);
  try {
    await client.call('status', { clusterId: '', onlyVolume: NO_VOLUME }, { timeoutMs: STATUS_TIMEOUT_MS });
    return 'serves';
  } catch (error) {
    return startProgressOf(error) ?? 'away';
  } finally {
    client.close();
  }
}

/**
 * Stubs of the other five nodes, for tests of one real storage node. They report that they remember nothing
 * about it, and refuse everything else. Without them the node would wait forever for its peers' memory.
 */
import type { GrpcStorageNodeClient } from '../../../src/adapters/grpc/client.ts';
import { StorageNodeServer } from '../../../src/adapters/grpc/server.ts';
import { ProcessLevel } from '../../../src/level/process-level.ts';
import { incarnationCounter } from '../../../src/log/incarnation.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { encodeCrashVector } from '../../../src/messages/crash-vector.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import { refusal, refuse } from '../../../storage-node/core/api/refusals.ts';
import { until } from '../until.ts';
import { TEST_CLUSTER } from './storage-cluster.ts';

/**
 * A starting node holds requests for a quarter of a second, and then refuses them until its peers have responded.
 * The stubs take longer, so a test that omits `untilPeersResponded` fails always, and not only on a busy machine.
 */
const RESPONSE_DELAY_MS = 600;

const ADMITS = { seed: 'blank', clusterId: '', hasIncarnation: true, refusal: null };
const REMEMBERS_NOTHING = {
  incarnation: '1.blank',
  crashVector: encodeCrashVector(TEST_CLUSTER, []),
  asks: null,
  recalls: { incarnation: '', segments: [], registers: [], after: '', through: '', done: true },
  refusal: null,
} as const;

export interface BlankPeers {
  /** All nodes, with the stubs' addresses filled in. */
  readonly nodes: readonly ClusterNode[];
  close(): Promise<void>;
}

/** Resolves once the client's node has heard from its peers. It then has an incarnation. */
export function untilPeersResponded(client: GrpcStorageNodeClient): Promise<void> {
  return until(async () => {
    const { incarnation } = await client.call('status', { clusterId: '' }, { timeoutMs: 10_000 });
    return incarnationCounter(incarnation) > 0;
  });
}

export async function startBlankPeers(nodes: readonly ClusterNode[], self: NodeId): Promise<BlankPeers> {
  const servers: StorageNodeServer[] = [];
  const addressed: ClusterNode[] = [];
  for (const node of nodes) {
    if (node.nodeId === self) {
      addressed.push({ ...node, address: '127.0.0.1:1' });
      continue;
    }
    const refuser = { incarnation: '1.blank', options: { nodeId: node.nodeId } };
    const server = await StorageNodeServer.listen(
      '127.0.0.1:0',
      {
        onRequest: (id, request) => {
          if (request.method === 'identify') server.reply(id, { method: 'identify', body: ADMITS });
          else if (request.method === 'exchangeMemory')
            setTimeout(
              () => server.reply(id, { method: 'exchangeMemory', body: REMEMBERS_NOTHING }),
              RESPONSE_DELAY_MS,
            );
          else server.reply(id, refuse(request, refusal('UNAVAILABLE', 'the node does not exist'), refuser));
        },
        onAbandoned: () => {},
      },
      new ProcessLevel({ who: node.nodeId }),
    );
    servers.push(server);
    addressed.push({ ...node, address: server.address });
  }
  return {
    nodes: addressed,
    close: async () => {
      for (const server of servers) await server.close();
    },
  };
}

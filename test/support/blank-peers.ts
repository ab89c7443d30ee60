/**
 * Stubs of the other five nodes, for tests of one real storage node. They report that they remember nothing
 * about it, and refuse everything else. Without them the node would wait forever for its peers' memory.
 */
import { StorageNodeServer } from '../../src/adapters/grpc/server.ts';
import { ProcessLevel } from '../../src/level/process-level.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { refusal, refuse } from '../../storage-node/core/api/refusals.ts';

const REMEMBERS_NOTHING = {
  incarnation: '1.blank',
  asks: null,
  recalls: { incarnation: '', segments: [], registers: [], after: '', through: '', done: true },
  refusal: null,
} as const;

export interface BlankPeers {
  /** All nodes, with the stubs' addresses filled in. */
  readonly nodes: readonly ClusterNode[];
  close(): Promise<void>;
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
        onRequest: (id, request) =>
          server.reply(
            id,
            request.method === 'exchangeMemory'
              ? { method: 'exchangeMemory', body: REMEMBERS_NOTHING }
              : refuse(request, refusal('UNAVAILABLE', 'the node does not exist'), refuser),
          ),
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

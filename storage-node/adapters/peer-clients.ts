/**
 * The clients through which a storage node reaches its peers. Configured peers are available immediately, and
 * peers that joined later as soon as the cluster register names them. A configured address takes precedence,
 * because it is newer than what the register held when this process last ran.
 */
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import type { ProcessLevel } from '../../src/level/process-level.ts';
import type { StorageNodeClient } from '../../src/messages/transport.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';
import type { Deadlines } from '../../src/base/deadlines.ts';

interface Learned {
  readonly address: string;
  readonly client: GrpcStorageNodeClient;
}

export class PeerClients {
  readonly #self: NodeId;
  readonly #connect: (node: ClusterNode) => GrpcStorageNodeClient;
  readonly #configured = new Map<NodeId, GrpcStorageNodeClient>();
  readonly #learned = new Map<NodeId, Learned>();

  constructor(
    self: NodeId,
    configured: readonly ClusterNode[],
    level: ProcessLevel,
    tls: Tls | null,
    deadlines?: Deadlines,
  ) {
    this.#self = self;
    this.#connect = (node) => new GrpcStorageNodeClient(node, level, tls, deadlines);
    for (const node of configured) {
      if (node.nodeId !== self) this.#configured.set(node.nodeId, this.#connect(node));
    }
  }

  get(node: NodeId): StorageNodeClient | null {
    return this.#configured.get(node) ?? this.#learned.get(node)?.client ?? null;
  }

  learn(nodes: readonly ClusterNode[]): void {
    for (const node of nodes) {
      const { nodeId, address } = node;
      if (nodeId === this.#self || this.#configured.has(nodeId)) continue;
      const known = this.#learned.get(nodeId);
      if (known?.address === address) continue;
      known?.client.close();
      this.#learned.set(nodeId, { address, client: this.#connect(node) });
    }
  }

  close(): void {
    for (const client of this.#configured.values()) client.close();
    for (const { client } of this.#learned.values()) client.close();
  }
}

/**
 * Keeps one client per storage node, in step with the cluster register. Nodes join and change addresses while
 * this process runs, so the map is updated in place and its users always see the current clients.
 */
import type { StorageNodeClient } from '../../../src/messages/transport.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { ClusterNode } from '../../../src/register/values.ts';

interface KnownNode {
  readonly address: string;
  readonly client: StorageNodeClient;
}

export class NodeClients {
  /** The current clients. `update` modifies this map in place. */
  readonly clients = new Map<NodeId, StorageNodeClient>();
  readonly #connect: (node: ClusterNode) => StorageNodeClient;
  readonly #known = new Map<NodeId, KnownNode>();
  readonly #listeners = new Set<(client: StorageNodeClient) => void>();

  constructor(connect: (node: ClusterNode) => StorageNodeClient, nodes: readonly ClusterNode[]) {
    this.#connect = connect;
    this.update(nodes);
  }

  /** Calls `listener` for every client that is added or replaced from now on. */
  onConnected(listener: (client: StorageNodeClient) => void): void {
    this.#listeners.add(listener);
  }

  update(nodes: readonly ClusterNode[]): void {
    for (const node of nodes) {
      const before = this.#known.get(node.nodeId);
      if (before?.address === node.address) continue;
      const client = this.#connect(node);
      this.#known.set(node.nodeId, { address: node.address, client });
      this.clients.set(node.nodeId, client);
      for (const listener of this.#listeners) listener(client);
      before?.client.close();
    }
  }

  close(): void {
    for (const client of this.clients.values()) client.close();
  }
}

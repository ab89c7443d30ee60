/**
 * Keeps one client per storage node. Nodes join and move while this process runs, so the map is updated in place and its
 * users always see the current clients.
 *
 * Invariants
 * 1. A node's address is replaced only if the node does not respond there, and does respond at the other one. The cluster
 *    register may hold an address that works only for the process that wrote it.
 * 2. The first address, which is the configured one if there is any, is never forgotten.
 */
import type { Timer, Timers } from '../env/env.ts';
import type { NodeId } from '../log/lsn.ts';
import { NO_VOLUME } from '../messages/status.ts';
import type { StorageNodeClient } from '../messages/transport.ts';
import type { ClusterNode, ClusterValue } from '../register/values.ts';
import type { Logger } from './logger.ts';

/** The pause between the checks of a node that has several addresses, and the timeout of each request. */
const CHECK_MS = 1_000;
/** Every visitor may bring another address. */
const MAX_ADDRESSES = 4;

interface KnownNode {
  /** The node with the address in use. */
  node: ClusterNode;
  client: StorageNodeClient;
  readonly addresses: string[];
  timer: Timer | null;
}

interface Environment {
  readonly timers: Timers;
  readonly logger: Logger;
}

export class NodeClients {
  readonly clients = new Map<NodeId, StorageNodeClient>();
  readonly #connect: (node: ClusterNode) => StorageNodeClient;
  readonly #known = new Map<NodeId, KnownNode>();
  readonly #listeners = new Set<(client: StorageNodeClient) => void>();
  readonly #removalListeners = new Set<(node: NodeId) => void>();
  #clusterId = '';
  #isClosed = false;

  constructor(connect: (node: ClusterNode) => StorageNodeClient, configured: readonly ClusterNode[]) {
    this.#connect = connect;
    for (const node of configured) this.#add(node);
  }

  /** Calls `listener` for every client that is added or replaced from now on. */
  onConnected(listener: (client: StorageNodeClient) => void): void {
    this.#listeners.add(listener);
  }

  /** Calls `listener` for every node that leaves the cluster from now on, before its client is closed. */
  onRemoved(listener: (node: NodeId) => void): void {
    this.#removalListeners.add(listener);
  }

  /** Takes new nodes, further addresses and removals from the cluster register. */
  learn(cluster: Pick<ClusterValue, 'clusterId' | 'nodes' | 'removed'>, environment: Environment): void {
    if (this.#isClosed) return;
    const { clusterId, nodes, removed = [] } = cluster;
    this.#clusterId = clusterId;
    for (const { nodeId } of removed) this.#remove(nodeId);
    for (const node of nodes) {
      const known = this.#known.get(node.nodeId) ?? this.#add(node);
      const { addresses } = known;
      if (addresses.includes(node.address)) continue;
      addresses.push(node.address);
      if (addresses.length > MAX_ADDRESSES) addresses.splice(addresses[1] === known.node.address ? 2 : 1, 1);
      known.timer ??= environment.timers.soon(() => void this.#check(known, environment));
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const { client, timer } of this.#known.values()) {
      timer?.cancel();
      client.close();
    }
  }

  #add(node: ClusterNode): KnownNode {
    const known = { node, client: this.#connect(node), addresses: [node.address], timer: null };
    this.#known.set(node.nodeId, known);
    this.#announce(known);
    return known;
  }

  #remove(nodeId: NodeId): void {
    const known = this.#known.get(nodeId);
    if (known === undefined) return;
    this.#known.delete(nodeId);
    this.clients.delete(nodeId);
    for (const listener of this.#removalListeners) listener(nodeId);
    known.timer?.cancel();
    known.client.close();
  }

  #isWanted(known: KnownNode): boolean {
    return !this.#isClosed && this.#known.get(known.node.nodeId) === known;
  }

  #announce({ node, client }: KnownNode): void {
    this.clients.set(node.nodeId, client);
    for (const listener of this.#listeners) listener(client);
  }

  async #check(known: KnownNode, environment: Environment): Promise<void> {
    if (!(await this.#responds(known.client))) await this.#tryOthers(known, environment.logger);
    if (this.#isWanted(known))
      known.timer = environment.timers.after(CHECK_MS, () => void this.#check(known, environment));
  }

  async #tryOthers(known: KnownNode, logger: Logger): Promise<void> {
    const { node: before, client: replaced } = known;
    for (const address of known.addresses.filter((other) => other !== before.address)) {
      if (!this.#isWanted(known)) return;
      const node = { ...before, address };
      const client = this.#connect(node);
      if (!(await this.#responds(client)) || !this.#isWanted(known)) {
        client.close();
        continue;
      }
      this.#announce(Object.assign(known, { node, client }));
      replaced.close();
      logger.log('info', 'using another address of a storage node', {
        node: node.nodeId,
        address,
        before: before.address,
      });
      return;
    }
  }

  /** Another cluster may have a node of the same id. An empty replacement belongs to no cluster yet. */
  #responds(client: StorageNodeClient): Promise<boolean> {
    return client.call('status', { clusterId: '', onlyVolume: NO_VOLUME }, { timeoutMs: CHECK_MS }).then(
      ({ clusterId }) => clusterId === '' || clusterId === this.#clusterId,
      () => false,
    );
  }
}

/**
 * Sends the cluster's identity and member list to storage nodes that may lack them: nodes that were down when
 * the cluster was created, and nodes beyond the six metadata nodes, which do not vote on its register. The
 * committed value is delivered as a late `accept`. A node of another cluster is left unchanged.
 */
import type { Logger } from '../../../src/adapters/logger.ts';
import type { Timer, Timers } from '../../../src/env/env.ts';
import type { StorageNodeClient } from '../../../src/messages/transport.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { NO_VOLUME } from '../../../src/messages/status.ts';
import { encodeStamp } from '../../../src/register/metadata.ts';
import { isGone } from '../../../src/register/node-states.ts';
import type { JoinedCluster } from './directory-cluster.ts';
import { CLUSTER_KEY } from './find-metadata.ts';
import type { StorageNodeClients } from './registers.ts';

const CALL_TIMEOUT_MS = 1_000;
const RETRY_PAUSE_MS = 1_000;

export class ClusterIntroducer {
  readonly #clients: StorageNodeClients;
  readonly #logger: Logger;
  readonly #timers: Timers;
  #joined: JoinedCluster;
  /** The register version last delivered to each node. */
  readonly #reported = new Map<NodeId, number>();
  #isRunning = false;
  #timer: Timer | null = null;
  #isClosed = false;

  constructor(
    options: { readonly clients: StorageNodeClients; readonly logger: Logger; readonly timers: Timers },
    joined: JoinedCluster,
  ) {
    this.#clients = options.clients;
    this.#joined = joined;
    this.#logger = options.logger;
    this.#timers = options.timers;
  }

  /** Retries in the background until every node has the current version. */
  start(): void {
    if (this.#isRunning || this.#isClosed) return;
    this.#isRunning = true;
    void this.#round().finally(() => {
      this.#isRunning = false;
      if (this.#isClosed || this.#unreported().length === 0) return;
      this.#timer = this.#timers.after(RETRY_PAUSE_MS, () => this.start());
    });
  }

  /** Distributes a new value of the cluster register. */
  update(joined: JoinedCluster): void {
    this.#joined = joined;
    this.start();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #unreported(): readonly StorageNodeClient[] {
    const { cluster, content } = this.#joined;
    return [...this.#clients.values()].filter(
      ({ nodeId }) => this.#reported.get(nodeId) !== content.version && !isGone(cluster, nodeId),
    );
  }

  async #round(): Promise<void> {
    await Promise.all(this.#unreported().map((client) => this.#introduce(client)));
  }

  async #introduce(client: StorageNodeClient): Promise<void> {
    const { cluster, content } = this.#joined;
    const { ballot, version, value } = content;
    const node = client.nodeId;
    const options = { timeoutMs: CALL_TIMEOUT_MS };
    try {
      const { clusterId } = await client.call('status', { clusterId: '', onlyVolume: NO_VOLUME }, options);
      if (this.#isClosed || value === null) return;
      if (clusterId !== '' && clusterId !== cluster.clusterId) {
        this.#reported.set(node, version);
        const expected = cluster.clusterId;
        this.#logger.log('error', 'a storage node belongs to another cluster', { node, clusterId, expected });
        return;
      }
      // Naming the cluster marks the value as committed, so a node that has no cluster joins this one.
      const metadata = cluster.metadata && encodeStamp(cluster.metadata);
      const request = { clusterId: cluster.clusterId, key: CLUSTER_KEY, ballot, version, value, metadata };
      const { refusal } = await client.call('registerAccept', request, options);
      // Only a refusal is retried. A node that declines has promised a higher ballot, so it will get a newer
      // value.
      if (refusal !== null) return;
      this.#reported.set(node, version);
      if (clusterId === '') this.#logger.log('info', 'registered a storage node with its cluster', { node });
    } catch (error) {
      // The node is unreachable. The next round retries.
      this.#logger.log('debug', 'could not register a storage node with its cluster yet', { node, error });
    }
  }
}

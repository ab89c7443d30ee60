/** Says whether each machine does its full share, which restarts, replacements and rotations rely on. */
import { randomUUID } from 'node:crypto';
import { AdminClient } from '../../../../client/remote/admin.ts';
import { BUILD_VERSION } from '../../../../src/adapters/build-info.ts';
import { GrpcStorageNodeClient } from '../../../../src/adapters/grpc/client.ts';
import { pinOf } from '../../../../src/adapters/tls/pin.ts';
import { closing } from '../../../../src/base/cleanup.ts';
import { unlessThrown } from '../../../../src/base/errors.ts';
import type { MachineState, MachinesReport } from '../../../../src/messages/machines.ts';
import { whyNotVoting } from '../../../../src/messages/voting.ts';
import type { ClusterNode } from '../../../../src/register/values.ts';
import { acceptedKeys, liveSets, stampOf } from '../key-sets.ts';
import { localTarget } from '../own-target.ts';
import {
  clientUrlOf,
  hasReached,
  isListed,
  machinesOf,
  missingMachines,
  storageNodesOf,
  waitingText,
} from '../roster.ts';
import type { MachineStore } from './machine-store.ts';
import type { MachineNodes } from './nodes.ts';
import type { Peers } from './peers.ts';

const NODE_TIMEOUT_MS = 3_000;

export class Health {
  /** True from the moment at which the machine considers a restart, so that no other one begins its own. */
  isLeaving = false;
  readonly #startId = randomUUID();
  readonly #store: MachineStore;
  readonly #nodes: Pick<MachineNodes, 'problems'>;
  readonly #peers: Peers;

  constructor(store: MachineStore, nodes: Pick<MachineNodes, 'problems'>, peers: Peers) {
    this.#store = store;
    this.#nodes = nodes;
    this.#peers = peers;
  }

  async state(): Promise<MachineState> {
    const { cluster } = this.#store;
    const problem = await this.#problem();
    return {
      version: BUILD_VERSION,
      startId: this.#startId,
      problem: this.isLeaving ? 'it is stopping' : problem,
      keyStamp: stampOf(cluster.keySets),
    };
  }

  /** Leaves out a spare whose `join` was abandoned, because the cluster has never relied on it. */
  async report(): Promise<MachinesReport> {
    const { self, cluster, settings } = this.#store;
    const machines = await Promise.all(
      machinesOf(cluster.roster).map(async (one) => {
        const state = await (one.id === self.id ? this.state() : this.#peers.stateOf(one));
        const isShown = state !== null || isListed(cluster.roster, one);
        return isShown ? [{ name: one.name, zone: one.zone, url: clientUrlOf(one), state }] : [];
      }),
    );
    const live = liveSets(cluster.keySets);
    const [{ authority }] = acceptedKeys(cluster.keySets);
    return {
      cluster: cluster.name,
      pin: settings.TIDEMARK_HTTPS_CERT ? null : pinOf(authority.cert),
      isRotating: live.length > 1,
      kitStores: cluster.kits.filter(({ keySet }) => keySet === live[0]?.id).map(({ store }) => store),
      machines: machines.flat(),
    };
  }

  /** Returns a reason for each of the machine's storage nodes that does not count in all its quorums. */
  async storageProblems(): Promise<readonly string[]> {
    const problems = await Promise.all(
      storageNodesOf(this.#store.self).map((node) => this.#storageProblem(node)),
    );
    return problems.filter((problem) => problem !== null);
  }

  async #problem(): Promise<string | null> {
    const { self, cluster } = this.#store;
    const missing = missingMachines(cluster.roster);
    if (missing > 0) return waitingText(missing);
    const { storage, compute } = this.#nodes.problems;
    if (storage !== null) return storage;
    const [[ofStorage], ofCompute] = await Promise.all([
      this.storageProblems(),
      compute ?? this.#computeProblem(),
    ]);
    const joining = hasReached(self, 'added') ? null : "its storage nodes are not on the cluster's list yet";
    return ofStorage ?? ofCompute ?? joining;
  }

  async #storageProblem({ nodeId, address }: ClusterNode): Promise<string | null> {
    using client = closing(new GrpcStorageNodeClient({ address }, undefined, this.#store.tls));
    try {
      const request = { clusterId: '', onlyTotals: true };
      const why = whyNotVoting(await client.call('status', request, { timeoutMs: NODE_TIMEOUT_MS }));
      return why === null ? null : `${nodeId} does not vote yet: ${why}`;
    } catch (error) {
      return `${nodeId} does not serve: ${(error as Error).message}`;
    }
  }

  async #computeProblem(): Promise<string | null> {
    const target = localTarget(this.#store);
    const admin = new AdminClient(target, AbortSignal.timeout(NODE_TIMEOUT_MS));
    const response = await admin.answers('/readyz').catch(() => null);
    if (response === null) return 'its compute node does not respond';
    if (response.ok) return null;
    const reason: unknown = unlessThrown(() => JSON.parse(response.body).reason, response.status);
    return `its compute node is not ready: ${reason}`;
  }
}

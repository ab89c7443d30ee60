/** The whole simulated cluster: storage nodes, compute nodes, clients, the network and the checks. */
import type { Regions } from '../../../compute-node/features/global/link/messages.ts';
import type { IncomingRequest, OutgoingReply } from '../../../src/adapters/grpc/server.ts';
import type { NodeId, VolumeId } from '../../../src/log/lsn.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type { CoreLimits } from '../../../storage-node/core/api/limits.ts';
import { BackupChecks, type BackupShape } from '../checks/backups.ts';
import { Durability } from '../checks/durability.ts';
import { Heads } from '../checks/heads.ts';
import { Oracle } from '../checks/oracle.ts';
import { ChosenValues } from '../checks/registers.ts';
import { checkSegments } from '../checks/segments.ts';
import { Addresses } from '../world/addresses.ts';
import type { Dial, Host } from '../world/client.ts';
import type { SimProcess } from '../world/process.ts';
import { Links, type NetworkShape } from '../world/links.ts';
import type { World } from '../world/world.ts';
import { Workload, type WorkloadShape } from './client.ts';
import { BulkLoadOperators, type BulkLoadShape } from './bulk-load-operators.ts';
import { HistoryReaders } from './history-readers.ts';
import { type ClusterShape, primaryAmong, SimComputeNode } from './compute-node.ts';
import { Batches } from './model-connection.ts';
import { SimStorageNode } from './storage-node.ts';
import { TimelineOperators, type TimelineShape } from './timeline-operators.ts';

export interface Scenario extends ClusterShape {
  readonly storageNodes: number;
  /** The number of storage nodes beyond those that the cluster starts with. */
  readonly spareNodes: number;
  /** If true, the configuration of every storage node lists the spare nodes too. */
  readonly listsSpares?: boolean;
  readonly computeNodes: number;
  readonly volumes: number;
  /** The length of the idle period before the fault phase (idle-period.ts), if the run has one. */
  readonly idleMs?: number;
  /** See faults/wrong-clock.ts. */
  readonly hasWrongClock?: boolean;
  /** Replaces living storage nodes before the fault phase (faults/replacement.ts). */
  readonly replacement?: 'before' | 'after';
  readonly workload: WorkloadShape;
  readonly network: NetworkShape;
  /** The largest factor by which a healthy disk may be slower than others. */
  readonly slowestDisk: number;
  readonly timelines: TimelineShape;
  readonly bulkLoads: BulkLoadShape;
  /** Null if the run makes no backups. */
  readonly backups: BackupShape | null;
  /**
   * A storage node limit. Above this manifest size, runs are sealed although some nodes have not caught up.
   */
  readonly sealWaitManifestBytes: number;
  /** Overrides further limits of the storage nodes. */
  readonly limits?: Partial<CoreLimits>;
  /** If set, each process chooses the storage nodes' addresses with the product's code. */
  readonly dial?: Dial;
}

const CLONE_CLIENTS = 2;
const ELEMENTS_EACH = 1_000_000;

/** A listener that is called for every message; see faults/processes.ts. */
export type MessageListener = (
  from: string,
  to: string,
  method: IncomingRequest['method'],
  phase: 'request' | 'reply',
) => void;

/** Makes a cluster one of two regions, which share the network and the clients' batches. */
export interface RegionPlace {
  /** The prefix of its processes' names. */
  readonly prefix: string;
  readonly links: Links;
  readonly batches: Batches;
  readonly regionsOf: (compute: SimComputeNode) => Regions;
}

export class SimCluster {
  readonly world: World;
  readonly links: Links;
  readonly oracle: Oracle;
  /** The nodes that are in the cluster or are being added to it. */
  readonly nodes: SimStorageNode[];
  /** The nodes that can be added. */
  readonly spares: SimStorageNode[];
  readonly computes: readonly SimComputeNode[];
  /** The workloads of volumes that are not dropped. */
  readonly workloads: Workload[];
  readonly everyWorkload: Workload[];
  readonly chosen: ChosenValues;
  readonly heads: Heads;
  readonly operators: TimelineOperators;
  readonly fillers: BulkLoadOperators;
  /** True if this run has no faults. */
  isQuiet = false;
  /** The last heartbeat entry that a storage node has answered. */
  lastEntry = { atMs: 0, node: '', volume: '' };
  readonly scenario: Scenario;
  readonly backups: BackupChecks | null;
  readonly historyReaders: HistoryReaders;
  readonly messageListeners = new Set<MessageListener>();
  readonly batches: Batches;
  /** Called for every response of a storage node. The checks count only those for which it returns true. */
  isCounted: (node: NodeId, request: IncomingRequest, reply: OutgoingReply) => boolean = () => true;
  readonly #addresses = new Addresses();

  constructor(world: World, scenario: Scenario, region?: RegionPlace) {
    const prefix = region?.prefix ?? '';
    this.world = world;
    this.links = region?.links ?? new Links(world, scenario.network);
    const durability = new Durability();
    const oracle = new Oracle(world, durability);
    this.oracle = oracle;
    const chosen = new ChosenValues(world, oracle);
    this.chosen = chosen;
    this.heads = new Heads(world);
    this.scenario = scenario;
    this.backups = scenario.backups === null ? null : new BackupChecks(world, this, scenario.backups);
    const all = nodeConfigs(prefix, scenario.storageNodes + scenario.spareNodes);
    const configs = all.slice(0, scenario.storageNodes);
    const listed = scenario.listsSpares === true ? all : configs;
    const hostOf = (node: NodeId, caller: SimProcess): Host => this.#addresses.of(node, caller);
    const tap = (from: string, to: string, method: string, phase: 'request' | 'reply'): void => {
      for (const hear of this.messageListeners) hear(from, to, method as IncomingRequest['method'], phase);
    };
    const made = all.map(
      (config) =>
        new SimStorageNode({
          world,
          links: this.links,
          config,
          nodes: listed.includes(config) ? listed : [...listed, config],
          hostOf,
          dial: scenario.dial,
          tap,
          durability,
          slowestDisk: scenario.slowestDisk,
          limits: { sealWaitManifestBytes: scenario.sealWaitManifestBytes, ...scenario.limits },
          onExchange: (node, request, reply) => {
            if (!this.isCounted(node, request, reply)) return;
            oracle.filled.onExchange(request, reply);
            chosen.onExchange(node, request, reply);
            const entry = request.method === 'heartbeat' ? request.body.volumes[0] : undefined;
            if (entry !== undefined)
              this.lastEntry = { atMs: world.nowMs, node: config.nodeId, volume: entry.volume };
            if (request.method === 'readPages' && reply.method === 'readPages')
              oracle.onServed(node, request.body, reply.body);
          },
          onStep: (node) => checkSegments(world, node, chosen),
        }),
    );
    for (const node of made) this.#addresses.set(node.nodeId, node);
    this.nodes = made.slice(0, configs.length);
    this.spares = made.slice(configs.length);
    this.batches = region?.batches ?? new Batches();
    this.computes = Array.from(
      { length: scenario.computeNodes },
      (_, i) =>
        new SimComputeNode({
          world,
          links: this.links,
          computeId: `${prefix}compute-${i + 1}`,
          nodes: configs,
          hostOf,
          dial: scenario.dial,
          tap,
          oracle,
          shape: scenario,
          primaryOf: (volume) => primaryAmong(this.computes, volume),
          computeOf: (computeId) => this.compute(computeId),
          programs: this.batches,
          backups: this.backups,
          regionsOf: region?.regionsOf ?? null,
          isQuiet: (volume) => this.isQuiet && this.chosen.retentionOf(volume)?.dropped !== true,
        }),
    );
    this.everyWorkload = [];
    this.workloads = [];
    for (let i = 0; i < scenario.volumes; i += 1) this.#addWorkload(`vol${i}`, scenario.workload, 0);
    this.operators = new TimelineOperators(world, this, scenario.timelines);
    this.fillers = new BulkLoadOperators(world, this, scenario.bulkLoads);
    this.historyReaders = new HistoryReaders(world, this);
  }

  /** Adds the clients of a new clone. */
  addClone(parent: Workload, name: string, volume: VolumeId): Workload {
    const { workload } = this.scenario;
    const clients = Math.min(CLONE_CLIENTS, workload.clients);
    const clone = this.#addWorkload(name, { ...workload, clients }, parent.appended);
    clone.volume = volume;
    return clone;
  }

  /** Adds the clients of a bulk-loaded volume. */
  addBulkLoaded(name: string, volume: VolumeId): Workload {
    const { workload } = this.scenario;
    const clients = Math.min(CLONE_CLIENTS, workload.clients);
    const added = this.#addWorkload(name, { ...workload, clients }, 0);
    added.volume = volume;
    return added;
  }

  /** Stops the clients of a volume that is being dropped. */
  retire(workload: Workload): void {
    workload.isDropped = true;
    workload.stop();
    this.workloads.splice(this.workloads.indexOf(workload), 1);
  }

  #addWorkload(name: string, shape: WorkloadShape, appended: number): Workload {
    const { world, links, computes, heads } = this;
    const firstElement = this.everyWorkload.length * ELEMENTS_EACH;
    const workload = new Workload({ name, world, links, computes, heads, shape, firstElement, appended });
    this.workloads.push(workload);
    this.everyWorkload.push(workload);
    return workload;
  }

  /** Makes the node's address lead to this machine, except for the `stale` callers. */
  moveAddress(node: SimStorageNode, stale: readonly { readonly process: { readonly name: string } }[]): void {
    this.#addresses.set(
      node.nodeId,
      node,
      stale.map(({ process }) => process.name),
    );
    this.nodes[this.nodes.indexOf(this.node(node.nodeId))] = node;
  }

  node(name: string): SimStorageNode {
    return this.nodes.find((node) => node.nodeId === name) as SimStorageNode;
  }

  compute(name: string): SimComputeNode {
    return this.computes.find((compute) => compute.computeId === name) as SimComputeNode;
  }

  /** The names of all processes. */
  get names(): string[] {
    return [
      ...this.nodes.map(({ process }) => process.name),
      ...this.computes.map(({ computeId }) => computeId),
    ];
  }

  start(): void {
    for (const node of this.nodes) node.start();
    for (const compute of this.computes) compute.start();
  }
}

function nodeConfigs(prefix: string, count: number): ClusterNode[] {
  return Array.from({ length: count }, (_, i) => {
    const az = `az${(i % 3) + 1}`;
    const nodeId = `${prefix}${az}-${'abcdefghij'[Math.floor(i / 3)]}` as NodeId;
    return { nodeId, az, address: `${nodeId}:1` };
  });
}

/**
 * A second cluster on images of the original's disks, with its own addresses, compute node and clients. The oracle knows
 * nothing of what it writes.
 *
 * Invariant: no client reads a value that the other side has written since the images were taken.
 */
import type { NodeId } from '../../../src/log/lsn.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type { MicroOperation } from '../../checkers/history.ts';
import { Durability } from '../checks/durability.ts';
import { Heads } from '../checks/heads.ts';
import type { Oracle } from '../checks/oracle.ts';
import { Workload } from '../cluster/client.ts';
import type { SimCluster } from '../cluster/cluster.ts';
import { SimComputeNode } from '../cluster/compute-node.ts';
import { type DiskImage, SimStorageNode } from '../cluster/storage-node.ts';
import { COPY } from './network.ts';
import { configsOf, type Operator } from './operator.ts';

/** The copy's clients write only values above this one, and the original's only lower ones. */
const FIRST_ELEMENT = 500_000_000;
const NO_ORACLE = new Proxy({}, { get: () => () => undefined }) as Oracle;

export class Copy {
  readonly nodes: SimStorageNode[] = [];
  readonly compute: SimComputeNode;
  readonly workload: Workload;
  /** The original's nodes that have really lost state since. */
  readonly mayRecover = new Set<SimStorageNode>();
  readonly #cluster: SimCluster;
  readonly #original: Workload;
  readonly #newMachine: (config: ClusterNode) => SimStorageNode;
  /** The last value that the original's clients had begun to write when the last image was taken. */
  readonly #lastElement: number;

  /** `lastElement` is that of the original's first volume at the time of the last image. */
  constructor(operator: Operator, images: ReadonlyMap<SimStorageNode, DiskImage>, lastElement: number) {
    const { cluster, network } = operator;
    const { world, links, scenario } = cluster;
    const prefix = `${COPY}${Math.round(world.nowMs / 1_000)}-`;
    const hostOf = (node: NodeId): SimStorageNode =>
      this.nodes.find(({ nodeId }) => nodeId === node) ?? cluster.node(node);
    const shared = { world, links, hostOf, dial: network.dial, tap: () => {} };
    this.#cluster = cluster;
    this.#original = cluster.workloads[0] as Workload;
    this.#lastElement = lastElement;
    this.#newMachine = (config) => {
      const machine = prefix + config.nodeId;
      const node = new SimStorageNode({
        ...{ ...shared, machine, config: { ...config, address: `${machine}:1` } },
        ...{ nodes: [], durability: new Durability(), slowestDisk: 1, limits: scenario.limits ?? {} },
        ...{ onExchange: () => {}, onStep: () => {} },
      });
      network.plugIn(node);
      return node;
    };
    for (const [{ config }, image] of images) this.addMachine(config).files = image;
    for (const node of this.nodes) node.listed = configsOf(this.nodes);
    this.compute = new SimComputeNode({
      ...{ ...shared, computeId: `${prefix}compute`, nodes: configsOf(this.nodes), shape: scenario },
      ...{ oracle: NO_ORACLE, programs: cluster.batches, backups: null, regionsOf: null },
      primaryOf: () => null,
      // The copied registers name the original's compute nodes.
      computeOf: (computeId) => cluster.compute(computeId) ?? this.compute,
      isQuiet: () => false,
    });
    this.workload = new Workload({
      ...{ name: this.#original.name, world, links, computes: [this.compute], heads: new Heads(world) },
      ...{ firstElement: FIRST_ELEMENT, appended: this.#original.appended },
      shape: { clients: 1, pauseMs: scenario.workload.pauseMs / 2, writes: 0.7 },
    });
  }

  get machines(): readonly (SimStorageNode | SimComputeNode)[] {
    return [...this.nodes, this.compute];
  }

  /** Returns a new, empty machine of the copy with this id and zone. */
  addMachine(config: ClusterNode): SimStorageNode {
    const node = this.#newMachine(config);
    this.nodes.push(node);
    return node;
  }

  switchOff(): void {
    this.workload.stop();
    for (const machine of this.machines) machine.kill();
  }

  checkReads(): void {
    const { world } = this.#cluster;
    const served = valuesRead(this.workload).find(
      (value) => value > this.#lastElement && value < FIRST_ELEMENT,
    );
    if (served !== undefined)
      world.violate(
        'copy',
        `the copy has served ${served}, which the original wrote after the images were taken`,
      );
    const written = valuesRead(this.#original).find((value) => value > FIRST_ELEMENT);
    if (written !== undefined)
      world.violate('copy', `the original has served ${written}, which the copy wrote`);
  }
}

function valuesRead({ recorder }: Workload): number[] {
  const valuesOf = (operation: MicroOperation): readonly number[] => {
    if (operation.kind === 'read-list') return operation.elements;
    return operation.kind === 'read-register' && operation.value !== null ? [operation.value] : [];
  };
  return recorder.history().transactions.flatMap(({ operations }) => operations.flatMap(valuesOf));
}

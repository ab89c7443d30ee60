/**
 * A fault in the simulated world. Each fault has its own random stream, so omitting one does not change the
 * others. A lasting fault is undone after a while, at the latest when the fault phase ends.
 */
import type { SimCluster } from '../cluster/cluster.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import type { SimStorageNode } from '../cluster/storage-node.ts';
import type { Link } from '../world/links.ts';
import type { Chance } from '../world/random.ts';
import type { World } from '../world/world.ts';
import type { DamageBudget } from './budget.ts';

export interface FaultKind {
  readonly name: string;
  /** The relative frequency with which it is drawn. */
  readonly weight: number;
  readonly strike: (fault: Fault) => void;
}

export interface PlannedFault {
  /** Identifies the fault's random stream. */
  readonly index: number;
  readonly kind: string;
  readonly atMs: number;
}

export class Fault {
  readonly cluster: SimCluster;
  readonly world: World;
  readonly chance: Chance;
  readonly budget: DamageBudget;
  readonly #plan: PlannedFault;
  readonly #onHit: (kind: string) => void;
  #undos: (() => void)[] = [];

  constructor(options: {
    readonly cluster: SimCluster;
    readonly chance: Chance;
    readonly budget: DamageBudget;
    readonly plan: PlannedFault;
    readonly onHit: (kind: string) => void;
  }) {
    this.cluster = options.cluster;
    this.world = options.cluster.world;
    this.chance = options.chance;
    this.budget = options.budget;
    this.#plan = options.plan;
    this.#onHit = options.onHit;
  }

  /** Records that the fault took effect on `what`, for the coverage table and the trace. */
  hit(what: string): void {
    this.#onHit(this.#plan.kind);
    this.world.note('fault', () => `#${this.#plan.index} ${this.#plan.kind}: ${what}`);
  }

  /** Schedules `undo` after a random time, or when the fault phase ends. */
  lasts(lowMs: number, highMs: number, undo: () => void): void {
    let isUndone = false;
    const once = (): void => {
      if (isUndone) return;
      isUndone = true;
      this.world.note('fault', () => `#${this.#plan.index} ${this.#plan.kind} is over`);
      undo();
    };
    this.#undos.push(once);
    this.world.after(this.chance.between(lowMs, highMs), null, 'fault-over', once);
  }

  /** Schedules a later part of the same fault, unless the fault phase has ended by then. */
  later(ms: number, run: () => void): void {
    let isOff = false;
    this.#undos.push(() => {
      isOff = true;
    });
    this.world.after(ms, null, 'fault-goes-on', () => {
      if (!isOff) run();
    });
  }

  end(): void {
    const undos = this.#undos;
    this.#undos = [];
    for (const undo of undos) undo();
  }

  // Building blocks of faults

  get anyNode(): SimStorageNode {
    return this.chance.pick(this.cluster.nodes);
  }

  get anyCompute(): SimComputeNode {
    return this.chance.pick(this.cluster.computes);
  }

  /** The nodes of a random zone. */
  get anyZone(): SimStorageNode[] {
    const az = this.chance.pick([...new Set(this.cluster.nodes.map((node) => node.az))]);
    return this.cluster.nodes.filter((node) => node.az === az);
  }

  nodesDown(nodes: readonly SimStorageNode[], how: 'kill' | 'power', lowMs: number, highMs: number): void {
    for (const node of nodes) {
      if (how === 'kill') node.kill();
      else node.cutPower();
      this.lasts(lowMs, highMs, () => node.start());
    }
  }

  computeDown(compute: SimComputeNode, lowMs: number, highMs: number): void {
    compute.kill();
    this.lasts(lowMs, highMs, () => compute.start());
  }

  /** Returns the links, in both directions, between the processes in `some` and all others. */
  linksOf(some: readonly string[]): Link[] {
    const others = this.cluster.names.filter((name) => !some.includes(name));
    return some.flatMap((one) =>
      others.flatMap((other) => [
        this.cluster.links.between(one, other),
        this.cluster.links.between(other, one),
      ]),
    );
  }

  onLinks(
    links: readonly Link[],
    lowMs: number,
    highMs: number,
    put: (link: Link, sign: 1 | -1) => void,
  ): void {
    const { links: network } = this.cluster;
    network.change(links, (link) => put(link, 1));
    this.lasts(lowMs, highMs, () => network.change(links, (link) => put(link, -1)));
  }
}

/**
 * Faults between and inside regions. Most are aimed: they strike when a step of the protocol commits, or
 * just before a compute node writes a register, and so they hit windows that last only milliseconds.
 */
import type { GlobalState } from '../../../compute-node/features/global/link/state.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import type { Link } from '../world/links.ts';
import type { Chance } from '../world/random.ts';
import type { World } from '../world/world.ts';
import type { Ledger } from './ledger.ts';
import { type Region, type RegionWatcher, VOLUME } from './region.ts';

export const FAULT_KINDS = [
  'kill',
  'pause',
  'suspend',
  'partition',
  'one-way',
  'loss',
  'takeover',
  'isolate',
] as const;
export type FaultKind = (typeof FAULT_KINDS)[number];

/** A fault of a process ends after one of these times. The lease of a primary lasts 500 ms. */
const LASTS_MS = [50, 300, 900, 1_500, 2_500];
/** Register writes and takeovers are far more frequent than changes of the phase, so fewer of them are hit. */
const WRITE_SHARE = 0.015;
const RUN_SHARE = 0.3;

export interface FaultShape {
  /** The probability that a change of the phase is hit, with two regions. More regions share the same rate. */
  readonly aim: number;
  readonly faults: readonly FaultKind[];
}

export class RegionFaults implements RegionWatcher {
  readonly #world: World;
  readonly #regions: readonly Region[];
  readonly #ledger: Ledger;
  readonly #shape: FaultShape;
  readonly #count: (what: string) => void;
  readonly #chance: Chance;
  /** The compute node of each region that last wrote a register. */
  readonly #writers = new Map<Region, SimComputeNode>();
  readonly #undos = new Set<() => void>();
  #isOn = false;
  #hasEnded = false;

  constructor(regions: readonly Region[], ledger: Ledger, shape: FaultShape, count: (what: string) => void) {
    this.#world = (regions[0] as Region).cluster.world;
    this.#regions = regions;
    this.#ledger = ledger;
    this.#shape = shape;
    this.#count = count;
    this.#chance = this.#world.chance('faults of regions');
    for (const region of regions) this.#watch(region);
  }

  onState(region: Region, before: GlobalState | null): void {
    const after = region.state;
    const changed = (
      ['primary', 'roster', 'tails', 'stale', 'keyGap', 'armed', 'lastOffer', 'anchors'] as const
    ).find((field) => JSON.stringify(before?.[field]) !== JSON.stringify(after?.[field]));
    const [from, to] = [before?.phase ?? 'none', after?.phase ?? 'none'];
    if (from !== to) this.#aim(region, `${from} -> ${to}`, 1);
    else this.#aim(region, `${to} commits ${changed}`, changed === 'anchors' ? RUN_SHARE : 1);
  }

  onRun(region: Region): void {
    this.#aim(region, `${region.state?.phase ?? 'none'} opens a run`, RUN_SHARE);
  }

  /** Cuts a region off from some others, by default from all. With `isOneWay`, only one direction fails. */
  partition(lastsMs: number, region: Region, others = this.#regions, isOneWay = false): void {
    const ways = this.#ways(region, others);
    this.#world.note(
      'fault',
      () => `cuts ${region.name} from ${others.map(({ name }) => name)} for ${lastsMs} ms`,
    );
    this.#impair(isOneWay ? this.#chance.pick(ways) : ways.flat(), 'cuts', 1, lastsMs);
  }

  /** Kills every compute node of a region. */
  blackOut(lastsMs: number, { cluster, name }: Region): void {
    this.#world.note('fault', () => `${name} is down for ${lastsMs} ms`);
    for (const compute of cluster.computes) this.#kill(compute, lastsMs);
  }

  start(): void {
    this.#isOn = !this.#hasEnded;
  }

  /** Undoes all faults, and starts no more. */
  end(): void {
    this.#isOn = false;
    this.#hasEnded = true;
    for (const undo of [...this.#undos]) undo();
  }

  #watch(region: Region): void {
    region.watchers.push(this);
    region.cluster.messageListeners.add((from, to, method, phase) => {
      const compute = region.cluster.computes.find(({ computeId }) => computeId === from || computeId === to);
      if (compute === undefined) return;
      if (method === 'registerAccept') this.#writers.set(region, compute);
      // One node stands for all six, so that each write counts once.
      if (method === 'registerPrepare' && phase === 'reply' && from === region.cluster.nodes[0]?.nodeId)
        this.#aim(
          region,
          `${region.state?.phase ?? 'none'} prepares a register`,
          this.#ledger.isAtRest ? WRITE_SHARE : 4 * WRITE_SHARE,
          compute,
        );
    });
  }

  #aim(region: Region, step: string, share: number, compute = this.#writers.get(region)): void {
    if (!this.#isOn || compute === undefined) return;
    this.#count(`step ${step}`);
    if (!this.#chance.chance((this.#shape.aim * share * 2) / this.#regions.length)) return;
    this.#count(`hit ${step}`);
    const kind = this.#chance.pick(this.#shape.faults);
    // A delay moves the fault into the work that follows the step.
    const delayMs = this.#chance.pick([0, 0, 5, 30]) * this.#chance.next();
    this.#world.after(delayMs, null, 'fault', () => this.#isOn && this.#strike(kind, region, compute));
  }

  #strike(kind: FaultKind, region: Region, compute: SimComputeNode): void {
    const lastsMs = this.#chance.pick(LASTS_MS);
    const { process } = compute;
    this.#world.note('fault', () => `${kind} at ${compute.computeId} for ${lastsMs} ms`);
    const others = this.#regions.filter((other) => other !== region);
    const some = this.#chance.some(others, this.#chance.integer(1, others.length));
    if (kind === 'partition' || kind === 'one-way')
      this.partition(2 * lastsMs, region, some, kind === 'one-way');
    else if (kind === 'loss') this.#impair(this.#ways(region, some).flat(), 'loss', 0.25, 2 * lastsMs);
    else if (kind === 'kill') this.#kill(compute, lastsMs);
    else if (kind === 'takeover' || kind === 'isolate') {
      // An isolated primary does not hear that it was deposed, and the other regions still reach it.
      const { links, nodes } = region.cluster;
      const toStorage = nodes.flatMap(({ nodeId }) => [
        links.between(process.name, nodeId),
        links.between(nodeId, process.name),
      ]);
      if (kind === 'isolate') this.#impair(toStorage, 'cuts', 1, lastsMs);
      const rival = region.cluster.computes.find((other) => other !== compute) as SimComputeNode;
      rival.process.later(0, 'takeover', () => void rival.takeByForce(VOLUME).catch(() => null));
    } else if (!process.isStopped) {
      if (kind === 'suspend') this.#ledger.suspendedMs += lastsMs;
      process.stop(kind === 'suspend');
      this.#undoAfter(lastsMs, () => process.goOn());
    }
  }

  #kill(compute: SimComputeNode, lastsMs: number): void {
    compute.kill();
    this.#undoAfter(lastsMs, () => compute.start());
  }

  /** Returns the links out of a region, and those into it. */
  #ways(region: Region, regions: readonly Region[]): Link[][] {
    const others = regions.filter((other) => other !== region);
    return [
      others.flatMap((to) => linksBetween(region, to)),
      others.flatMap((from) => linksBetween(from, region)),
    ];
  }

  #impair(impaired: readonly Link[], field: 'cuts' | 'loss', amount: number, lastsMs: number): void {
    const add = (added: number): void =>
      this.#regions[0]?.cluster.links.change(impaired, (link) => {
        link[field] += added;
      });
    add(amount);
    this.#undoAfter(lastsMs, () => add(-amount));
  }

  #undoAfter(delayMs: number, undo: () => void): void {
    const once = (): void => {
      if (this.#undos.delete(once)) undo();
    };
    this.#undos.add(once);
    this.#world.after(delayMs, null, 'undo', once);
  }
}

/** Returns the links from the compute nodes of one region to those of the other. */
export function linksBetween({ cluster }: Region, to: Region): Link[] {
  return cluster.computes.flatMap((one) =>
    to.cluster.computes.map((other) => cluster.links.between(one.computeId, other.computeId)),
  );
}

/**
 * The faults of compute nodes, for the stories of deployments and of names. Aimed faults strike the node that has just committed a step. A
 * stall delays a single register operation, so that its task continues with outdated knowledge while the rest
 * of the node works on.
 */
import { pause } from '../../../compute-node/cluster/io/pause.ts';
import type { VolumeDirectory } from '../../../compute-node/cluster/io/directory.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import { VOLUME } from '../regions/region.ts';
import type { Chance } from '../world/random.ts';
import type { Sides, SidesWatcher } from './sides.ts';

export const FAULT_KINDS = ['kill', 'pause', 'takeover', 'isolate'] as const;

export interface FaultShape {
  /** The probability that a step is hit. */
  readonly aim: number;
  readonly faults: readonly (typeof FAULT_KINDS)[number][];
  /** The probability that a register operation stalls. */
  readonly stalls: number;
  /** A regular expression for the operations that may stall, such as `read name/main while following`. */
  readonly stalled: string;
  /** A stall lasts at most one of these times. */
  readonly stallsMs: readonly number[];
  /** The probability that a fault strikes the stalled node too. Its heartbeats would otherwise keep rivals away. */
  readonly aimAtStalls: number;
}

/** A fault ends after one of these times. The lease of a primary lasts 500 ms. */
export const LASTS_MS = [50, 300, 900, 1_500, 3_000];
/** Takeovers are far more frequent than the other steps, so fewer of them are hit. */
const RUN_SHARE = 0.3;

/** The true state of a story, which reports each committed step to its watchers. */
type FaultStage = Pick<Sides, 'cluster' | 'watchers'> & Partial<Pick<Sides, 'member'>>;

export class DeploymentFaults implements SidesWatcher {
  readonly #sides: FaultStage;
  readonly #shape: FaultShape;
  readonly #count: (what: string) => void;
  readonly #chance: Chance;
  readonly #undos = new Set<() => void>();
  /** The compute node that last wrote a register. */
  #writer: SimComputeNode | undefined;
  #isOn = false;

  constructor(sides: FaultStage, shape: FaultShape, count: (what: string) => void) {
    const { cluster } = sides;
    this.#sides = sides;
    this.#shape = shape;
    this.#count = count;
    this.#chance = cluster.world.chance('faults of a deployment');
    sides.watchers.push(this);
    cluster.messageListeners.add((from, _to, method, phase) => {
      if (method === 'registerAccept' && phase === 'request')
        this.#writer = cluster.computes.find(({ computeId }) => computeId === from) ?? this.#writer;
    });
    for (const compute of cluster.computes)
      compute.onJoined = ({ context }) => this.#addStalls(compute, context.directory);
  }

  start(): void {
    this.#isOn = true;
  }

  /** Undoes all faults, and starts no more. */
  end(): void {
    this.#isOn = false;
    for (const undo of [...this.#undos]) undo();
  }

  onStep(step: string): void {
    const compute = this.#writer;
    if (!this.#isOn || compute === undefined) return;
    this.#count(`step ${step}`);
    if (!this.#chance.chance(this.#shape.aim * (step.endsWith('a run') ? RUN_SHARE : 1))) return;
    this.#count(`hit ${step}`);
    // A delay moves the fault into the work that follows the step.
    const delayMs = this.#chance.pick([0, 0, 5, 30]) * this.#chance.next();
    this.#sides.cluster.world.after(delayMs, null, 'fault', () => this.#isOn && this.#strike(compute));
  }

  #strike(compute: SimComputeNode): void {
    const { world, links, nodes, computes } = this.#sides.cluster;
    const kind = this.#chance.pick(this.#shape.faults);
    const lastsMs = this.#chance.pick(LASTS_MS);
    const { process } = compute;
    world.note('fault', () => `${kind} at ${compute.computeId} for ${lastsMs} ms`);
    if (kind === 'kill') {
      compute.kill();
      this.#undoAfter(lastsMs, () => compute.start());
    } else if (kind === 'pause') {
      process.stop(false);
      this.#undoAfter(lastsMs, () => process.goOn());
    } else {
      if (kind === 'isolate') {
        // An isolated primary does not hear that it was deposed, and clients still reach it.
        const toStorage = nodes.flatMap(({ nodeId }) => [
          links.between(process.name, nodeId),
          links.between(nodeId, process.name),
        ]);
        const cut = (added: number): void =>
          links.change(toStorage, (link) => {
            link.cuts += added;
          });
        cut(1);
        this.#undoAfter(lastsMs, () => cut(-1));
      }
      const rival = this.#chance.pick(computes.filter((other) => other !== compute));
      rival.process.later(0, 'takeover', () => void rival.takeByForce(VOLUME).catch(() => null));
    }
  }

  /** A read stalls after it has its result, and a change before it begins. */
  #addStalls(compute: SimComputeNode, { registers, peeks }: VolumeDirectory): void {
    const { process } = compute;
    const stall = async (operation: string): Promise<void> => {
      const { stalls, stalled, stallsMs, aimAtStalls } = this.#shape;
      const what = `${operation} while ${this.#sides.member?.phase ?? 'undeployed'}`;
      if (!this.#isOn || !new RegExp(stalled).test(what) || !this.#chance.chance(stalls)) return;
      const lastsMs = this.#chance.pick(stallsMs) * this.#chance.between(0.5, 1);
      process.world.note('fault', () => `${process.name} stalls at ${what} for ${Math.round(lastsMs)} ms`);
      this.#count('done stalls');
      if (aimAtStalls > 0 && this.#chance.chance(aimAtStalls))
        process.world.after(0, null, 'fault', () => this.#isOn && this.#strike(compute));
      await pause(process, lastsMs);
    };
    const [read, change] = [registers.read.bind(registers), registers.change.bind(registers)];
    registers.read = (key, members) => read(key, members).finally(() => stall(`read ${key}`));
    const [register, opening] = [peeks.register.bind(peeks), peeks.opening.bind(peeks)];
    peeks.register = (key) => register(key).finally(() => stall(`read ${key}`));
    peeks.opening = (name) => opening(name).finally(() => stall(`read name/${name}`));
    registers.change = async (key, members, next, after) => {
      if (after === undefined) await stall(`change ${key}`);
      return change(key, members, next, after);
    };
  }

  #undoAfter(delayMs: number, undo: () => void): void {
    const once = (): void => {
      if (this.#undos.delete(once)) undo();
    };
    this.#undos.add(once);
    this.#sides.cluster.world.after(delayMs, null, 'undo', once);
  }
}

/**
 * Runs the real balancers of many compute nodes in virtual time. A volume is only a load here, which its engine reports
 * with noise. Every call between nodes yields, so the nodes' rounds interleave and act on outdated loads.
 */
import { type BalancedNode, Balancer, ROUND_MS } from '../../../compute-node/features/balance/balancer.ts';
import { silentLogger } from '../../../src/adapters/logger.ts';
import type { Timers } from '../../../src/env/env.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { SeededRandom } from '../../support/seeded-random.ts';

/** Each sample of a volume's load is off by up to this fraction. */
const NOISE = 0.4;
/** A volume works three times as hard for this long after it has opened. */
const COLD_MS = 6_000;

export interface ModelVolume {
  readonly name: string;
  load: number;
  /** The part of the load that is writes. */
  writeShare: number;
  hasState: boolean;
  node: ModelNode;
  engine: { times: { workMs: number; writeMs: number } };
  openedAtMs: number;
}

export interface ModelNode {
  readonly id: string;
  readonly label: string | null;
  readonly balancer: Balancer;
  readonly volumes: Map<string, ModelVolume>;
  readonly tick: () => void;
}

export interface NodeChoices {
  readonly label?: string;
  readonly isEnabled?: boolean;
  readonly maxOpenVolumes?: number;
}

export class BalanceModel {
  readonly nodes: ModelNode[] = [];
  readonly volumes: ModelVolume[] = [];
  readonly moves: { readonly volume: ModelVolume; readonly from: ModelNode; readonly to: ModelNode }[] = [];
  readonly random: SeededRandom;
  readonly #clock = new ManualClock();

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
  }

  addNode({ label, isEnabled = true, maxOpenVolumes = 10_000 }: NodeChoices = {}): ModelNode {
    const id = `node-${this.nodes.length}`;
    const volumes = new Map<string, ModelVolume>();
    let onInterval = (): void => {};
    const every: Timers['every'] = (_, run) => {
      onInterval = run;
      return { cancel: () => (onInterval = () => {}) };
    };
    const balancer = new Balancer({
      incarnation: id,
      label: label ?? null,
      isEnabled,
      maxOpenVolumes,
      node: this.#portOf(id, volumes),
      clock: this.#clock,
      timers: { every } as Timers,
      logger: silentLogger,
    });
    const node = { id, label: label ?? null, balancer, volumes, tick: () => onInterval() };
    this.nodes.push(node);
    return node;
  }

  addVolume(node: ModelNode, load: number): ModelVolume {
    const name = `volume-${this.volumes.length}`;
    const volume = {
      name,
      load,
      writeShare: 1,
      hasState: false,
      node,
      engine: newEngine(),
      openedAtMs: -COLD_MS,
    };
    node.volumes.set(name, volume);
    this.volumes.push(volume);
    return volume;
  }

  failOver(volume: ModelVolume, to: ModelNode, cause: 'operator' | 'balance'): void {
    to.balancer.onArrival(volume.name, cause);
    volume.node.volumes.delete(volume.name);
    Object.assign(volume, { node: to, engine: newEngine(), openedAtMs: this.#clock.now().monotonicMs });
    to.volumes.set(volume.name, volume);
  }

  async run(seconds: number): Promise<void> {
    for (let round = 0; round < (seconds * 1_000) / ROUND_MS; round += 1) {
      for (const { load, writeShare, engine, openedAtMs } of this.volumes) {
        const isCold = this.#clock.now().monotonicMs - openedAtMs < COLD_MS;
        const workMs = load * ROUND_MS * (isCold ? 3 : 1) * (1 + NOISE * (2 * this.random.next() - 1));
        engine.times = {
          workMs: engine.times.workMs + workMs,
          writeMs: engine.times.writeMs + workMs * writeShare,
        };
      }
      this.#clock.advance(ROUND_MS);
      for (const node of this.nodes) node.tick();
      await new Promise(setImmediate);
    }
  }

  /** The true load of the busiest node, relative to the mean. */
  imbalance(nodes: readonly ModelNode[] = this.nodes): number {
    const loads = nodes.map(({ volumes }) => [...volumes.values()].reduce((sum, { load }) => sum + load, 0));
    return (Math.max(...loads) * nodes.length) / loads.reduce((sum, load) => sum + load, 0);
  }

  #portOf(id: string, volumes: ReadonlyMap<string, ModelVolume>): BalancedNode {
    const nodeOf = (wanted: string): ModelNode => this.nodes.find((node) => node.id === wanted) as ModelNode;
    return {
      engines: () => [...volumes.values()].map(({ name, engine }) => ({ primaryOf: name, engine })),
      openCount: () => volumes.size,
      isOpen: (name) => volumes.has(name),
      mayMove: (name) => volumes.get(name)?.hasState === false,
      otherLoads: async () => this.nodes.filter((node) => node.id !== id).map(({ balancer }) => balancer.own),
      requestMove: async (to, request) => nodeOf(to).balancer.consider(request),
      move: async (name, to) => {
        const volume = volumes.get(name) as ModelVolume;
        this.moves.push({ volume, from: volume.node, to: nodeOf(to) });
        this.failOver(volume, nodeOf(to), 'balance');
        return true;
      },
    };
  }
}

function newEngine(): ModelVolume['engine'] {
  return { times: { workMs: 0, writeMs: 0 } };
}

/**
 * Checks liveness while faults last. Four storage nodes and one compute node, the core, become healthy among
 * themselves, and all other faults stay. A cluster that recovers only when everything is repaired fails here.
 */
import { VolumeHeld } from '../../../compute-node/cluster/io/primary-survey.ts';
import type { PartitionWatch } from '../../../compute-node/volumes/partitions/partition-watch.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import { playSeed, type Story, type StoryResult } from '../cli/story.ts';
import { SimCluster } from '../cluster/cluster.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import { drawScenario, judgeAll } from '../run-seed.ts';
import { type TraceLine, World } from '../world/world.ts';
import { HalfFailures } from './faults.ts';

export interface LivenessBias {
  /**
   * The fault that is added to the random ones: a primary keeps three storage nodes, or two compute nodes are
   * separated. An `outage` leaves three storage nodes to every compute node, and has no core and no random faults.
   * `failover` is like `primary` without random faults, but an operator moves the volume at once.
   */
  readonly aim?: 'none' | 'primary' | 'failover' | 'peers' | 'outage';
  /** Who has the volume when the faults of a `failover` begin: the node that is asked, the healthy one, or none. */
  readonly holder?: 'asked' | 'healthy' | 'none';
  readonly randomFaults?: number;
}

/** Every volume must commit within this time after the core has become healthy. */
const COMMIT_WITHIN_MS = 15_000;
/** Takeovers may go on for this long afterwards. The cluster is then watched for as long again. */
const WATCH_MS = 12_000;
const RUN_LIMIT_MS = 120_000;

export function runLivenessSeed(
  seed: number,
  bias: LivenessBias = {},
  trace: ((line: TraceLine) => void) | null = null,
): StoryResult {
  const world = new World(seed, trace);
  const cluster = new SimCluster(world, {
    ...drawScenario(world),
    storageNodes: 6,
    spareNodes: 0,
    backups: null,
    forgetAfterMs: undefined,
    windowMs: 60_000,
    workload: { clients: 3, pauseMs: 1_000, writes: 0.8 },
  });
  const result = playSeed(world, new LivenessStory(cluster, bias), RUN_LIMIT_MS);
  if (world.violation === null) judgeAll(world, cluster);
  return { ...result, violation: world.violation };
}

class LivenessStory implements Story {
  readonly counts = new Map<string, number>();
  awaited = 'the volumes';
  readonly #cluster: SimCluster;
  readonly #bias: LivenessBias;
  readonly #watches = new Map<SimComputeNode, PartitionWatch>();

  constructor(cluster: SimCluster, bias: LivenessBias) {
    this.#cluster = cluster;
    this.#bias = bias;
    for (const compute of cluster.computes) {
      compute.mayDepose = (primary) => !this.#isReady(primary);
      compute.onJoined = ({ partitions }) => {
        partitions.start();
        this.#watches.set(compute, partitions);
      };
    }
  }

  async play(): Promise<void> {
    const cluster = this.#cluster;
    const { world, computes, workloads } = cluster;
    const chance = world.chance('liveness');
    const { aim, randomFaults, holder } = {
      aim: chance.pick(['none', 'primary', 'primary', 'failover', 'peers', 'peers', 'outage']),
      randomFaults: chance.pick([0, 2, 5, 12]),
      holder: world.chance('holder').pick(['asked', 'asked', 'healthy', 'none']),
      ...this.#bias,
    };
    const [primary, healthy] = chance.some(computes, 2) as [SimComputeNode, SimComputeNode];
    cluster.start();
    await this.#pause(50);
    for (const [i, workload] of workloads.entries()) {
      await primary.ensureVolume(workload.name);
      await workload.untilThrough('write', () => [i === 0 ? primary : healthy]);
      if (chance.chance(0.8)) workload.start();
    }
    await this.#pause(chance.between(2_500, 4_500));
    if (aim === 'failover' && holder !== 'asked') await this.#vacate(holder === 'healthy' ? healthy : null);

    const nodes = cluster.nodes.map(({ nodeId }) => nodeId);
    const core = aim === 'outage' ? [] : [healthy.computeId, ...chance.some(nodes, 4)];
    world.note('fault', () => `aims at ${aim}; the core is ${core.join(' ')}`);
    const faultsMs = aim === 'failover' ? 10 : chance.pick([10, 2_000, 8_000]);
    const faults = new HalfFailures(cluster, core, world.nowMs + faultsMs);
    const deprived = aim === 'outage' ? computes : aim === 'primary' || aim === 'failover' ? [primary] : [];
    for (const node of chance.some(nodes, 3))
      for (const { computeId } of deprived) faults.deprive(computeId, node);
    if (aim === 'peers') faults.partition(primary.computeId, healthy.computeId);
    if (aim !== 'outage' && aim !== 'failover') faults.planRandom(randomFaults);
    await this.#pause(faultsMs);
    if (aim === 'failover') await this.#checkFailover(primary, healthy);
    else await (aim === 'outage' ? this.#checkOutage(primary) : this.#checkCore(healthy));
    this.counts.set(`done runs that aim at ${aim}`, 1);
  }

  /**
   * The core's compute node need not serve if it is separated from a peer and has withdrawn in its favour. Every node
   * that stays ready must serve instead.
   */
  async #checkCore(healthy: SimComputeNode): Promise<void> {
    const { world, computes, links } = this.#cluster;
    const isSeparated = computes.some(
      ({ computeId }) => !links.isCleanSince(healthy.computeId, computeId, world.nowMs),
    );
    await this.#commit(healthy, () => isSeparated && !this.#isReady(healthy));
    await this.#pause(WATCH_MS);
    const ready = computes.filter((compute) => this.#isReady(compute));
    if (ready.length === 0) world.violate('readiness', 'no compute node is ready');
    for (const compute of ready) await this.#commit(compute, () => !this.#isReady(compute));
    if (!isSeparated && !this.#isReady(healthy)) world.violate('readiness', 'the healthy node has withdrawn');
    await this.#requireNoTakeover();
  }

  /** Closes the first volume, and opens it at `next`. */
  async #vacate(next: SimComputeNode | null): Promise<void> {
    const { workloads, computes } = this.#cluster;
    const workload = workloads[0]!;
    workload.stop();
    await this.#pause(1_000);
    for (const compute of computes) await compute.release(workload.name);
    if (next !== null) await workload.untilThrough('write', () => [next]);
  }

  /** The operator can move the volume to the healthy node, but an attempt to move it back must leave it open there. */
  async #checkFailover(primary: SimComputeNode, healthy: SimComputeNode): Promise<void> {
    const { world, workloads, computes } = this.#cluster;
    const name = workloads[0]?.name ?? '';
    // A third node could take the volume first.
    for (const other of computes) if (other !== primary && other !== healthy) other.kill();
    // Clients may have moved the volume already. A server then passes the request on to the primary.
    const moving = primary.failOver(name, healthy).catch((error: unknown) => {
      if (!(error instanceof VolumeHeld) || error.primary.computeId !== healthy.incarnation) throw error;
    });
    await this.#require('a failover', moving);
    await this.#commit(healthy, () => false);
    for (const workload of workloads) workload.stop();
    await this.#pause(WATCH_MS);
    await this.#commit(healthy, () => false);
    const engine = healthy.engines.get(name);
    const refusal: unknown = await healthy.failOver(name, primary).catch((error: unknown) => error);
    if (!isTidemarkError(refusal, 'NO_QUORUM') || engine?.isEnded !== false)
      world.violate('failover', `${name} was closed for a node without a quorum: ${refusal}`);
  }

  /** No node can do better than the primary, so it must keep the volume and stay ready for reads. */
  async #checkOutage(primary: SimComputeNode): Promise<void> {
    await this.#requireNoTakeover(COMMIT_WITHIN_MS);
    if (!this.#isReady(primary)) this.#cluster.world.violate('readiness', 'the primary has withdrawn');
  }

  async #requireNoTakeover(durationMs = WATCH_MS): Promise<void> {
    const { world, computes } = this.#cluster;
    const engines = computes
      .filter((compute) => this.#isReady(compute))
      .flatMap(({ engines }) => [...engines]);
    await this.#pause(durationMs);
    for (const [name, engine] of engines)
      if (engine.isDeposed)
        world.violate('duel', `${name} lost its primary, although no fault began or ended`);
  }

  #isReady(compute: SimComputeNode): boolean {
    return compute.process.isUp && !compute.process.isStopped && this.#watches.get(compute)?.outage === null;
  }

  #commit(compute: SimComputeNode, isExcused: () => boolean): Promise<void> {
    const { workloads, computes } = this.#cluster;
    const through = (): readonly SimComputeNode[] => {
      const ready = computes.filter((other) => this.#isReady(other));
      return isExcused() && ready.length > 0 ? ready : [compute];
    };
    const writes = workloads.map((workload) => workload.untilThrough('write', through));
    return this.#require(`a commit of every volume through ${compute.computeId}`, Promise.all(writes));
  }

  async #require(what: string, work: Promise<unknown>): Promise<void> {
    const { world } = this.#cluster;
    this.awaited = what;
    const late = world.after(COMMIT_WITHIN_MS, null, 'late', () =>
      world.violate('liveness', `${what}: not within ${COMMIT_WITHIN_MS} ms`),
    );
    await work;
    late.isCancelled = true;
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#cluster.world.after(ms, null, 'story', resolve));
  }
}

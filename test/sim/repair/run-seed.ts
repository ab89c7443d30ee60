/**
 * Checks that a cluster heals itself. Under checked writes, it goes through a few episodes (episodes.ts), and must have six
 * copies of everything after each. At the end the healers must rest, dropped volumes must be forgotten, and the destroyed
 * nodes must not form a second cluster.
 */
import type { NodeParts } from '../../../compute-node/assembly.ts';
import { Healer } from '../../../compute-node/operations/healer.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { WRITE_QUORUM } from '../../../src/quorum/quorum.ts';
import { playSeed, type Story, type StoryResult } from '../cli/story.ts';
import type { Workload } from '../cluster/client.ts';
import { SimCluster } from '../cluster/cluster.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import { simLogger } from '../cluster/logger.ts';
import { drawScenario, judgeAll, settle } from '../run-seed.ts';
import { type TraceLine, World } from '../world/world.ts';
import { EPISODES, type EpisodeName, REPAIR_AFTER_MS } from './episodes.ts';
import { Ledger } from './ledger.ts';
import { Site, SLOW_UPKEEP } from './site.ts';

export interface RepairBias {
  readonly episodes?: readonly EpisodeName[];
  /** If true, the healers do not take turns. */
  readonly areRivals?: boolean;
}

const RUN_LIMIT_MS = 900_000;
const SWEEP_EVERY_MS = 2_000;
const MAX_SWEEPS = 20;
/** A healer with work surveys the cluster more often than this. */
const RESTING_MS = 11_000;
const HAUNTING_MS = 5_000;
/** Every sixth seed destroys all of the first six nodes. */
const EXTINCTIONS: readonly (readonly EpisodeName[])[] = [
  ['death', 'death', 'death', 'death', 'death', 'death'],
  ['two deaths', 'two deaths', 'two deaths'],
  ['death', 'two deaths', 'retirement', 'two deaths'],
];

export function runRepairSeed(
  seed: number,
  bias: RepairBias = {},
  trace: ((line: TraceLine) => void) | null = null,
): StoryResult {
  const world = new World(seed, trace);
  const chance = world.chance('scenario of repair');
  const names = Object.keys(EPISODES) as EpisodeName[];
  const { episodes, areRivals } = {
    episodes:
      seed % 6 === 0
        ? [...chance.pick(EXTINCTIONS), chance.pick(names)]
        : Array.from({ length: 2 }, () => chance.pick(names)),
    areRivals: chance.chance(0.6),
    ...bias,
  };
  const cluster = new SimCluster(world, {
    ...drawScenario(world),
    ...{ storageNodes: chance.pick([6, 6, 6, 7]), spareNodes: 21, volumes: 3, pgPages: chance.pick([8, 64]) },
    ...{ backups: null, forgetAfterMs: 1_500, repairAfterMs: areRivals ? undefined : REPAIR_AFTER_MS },
    computeNodes: chance.pick([2, 2, 2, 3]),
    limits: SLOW_UPKEEP,
    workload: { clients: 1, pauseMs: 700, writes: 0.8 },
    timelines: { operators: chance.pick([0, 1]), pauseMs: 2_000, kills: 0, maxVolumes: 4, backMs: 1_000 },
  });
  const story = new RepairStory(cluster, episodes, areRivals);
  playSeed(world, story, RUN_LIMIT_MS);
  if (world.violation === null) settle(world, cluster);
  if (world.violation === null) judgeAll(world, cluster);
  return playSeed(world, story.ending, RUN_LIMIT_MS);
}

class RepairStory implements Story {
  readonly counts = new Map<string, number>();
  readonly #site: Site;
  readonly #episodes: readonly EpisodeName[];
  readonly #ledger: Ledger;
  #surveyedAtMs = 0;

  constructor(cluster: SimCluster, episodes: readonly EpisodeName[], areRivals: boolean) {
    this.#site = new Site(cluster);
    this.#episodes = episodes;
    this.#ledger = new Ledger(cluster.world);
    for (const compute of cluster.computes) {
      // The check of takeovers looks only at the links to the first nodes.
      compute.mayDepose = () => true;
      compute.onJoined = (parts) => this.#onJoined(compute, parts, areRivals);
    }
  }

  get awaited(): string {
    return this.#site.awaited;
  }

  get ending(): Story {
    return { counts: this.counts, awaited: 'the ending', play: () => this.#end() };
  }

  async play(): Promise<void> {
    const site = this.#site;
    const { cluster } = site;
    cluster.start();
    await this.#makeVolumes();
    cluster.operators.start();
    for (const name of this.#episodes) {
      site.note(`episode: ${name}`);
      await EPISODES[name](site);
      await site.untilHealed();
      this.#count(`episodes of ${name}`);
    }
    cluster.operators.stop();
    for (const workload of cluster.workloads) workload.stop();
    await site.until(() => (cluster.operators.isIdle ? null : 'the operators are busy'));
    await site.untilHealed();
  }

  #onJoined(compute: SimComputeNode, parts: NodeParts, isRival: boolean): void {
    const { world } = this.#site.cluster;
    const { listing } = parts.context.directory;
    const provenManifests = listing.provenManifests.bind(listing);
    listing.provenManifests = (listed) => {
      this.#surveyedAtMs = world.nowMs;
      return provenManifests(listed);
    };
    const logger = simLogger(world, compute.computeId);
    const options = { logger, repairAfterMs: REPAIR_AFTER_MS, sweep: () => parts.timelines.sweep() };
    if (isRival) new Healer({ ...parts.surveying, ...options, rank: () => 0 });
    this.#ledger.start(compute, parts);
  }

  /** Makes a busy volume, a closed one, and a dropped one with a clone that may never have been opened. */
  async #makeVolumes(): Promise<void> {
    const site = this.#site;
    const { cluster, chance } = site;
    const [busy, closed, parent] = cluster.workloads as [Workload, Workload, Workload];
    for (const workload of [busy, closed, parent]) {
      await site.command(`creating ${workload.name}`, ({ catalog }) => catalog.ensure(workload.name));
      await workload.until('write');
    }
    busy.start();
    const { volume } = await site.command('cloning', ({ timelines }) =>
      timelines.clone({ name: parent.name, pointInTime: null }, 'heir'),
    );
    const heir = cluster.addClone(parent, 'heir', volume);
    if (chance.chance(0.5)) await heir.until('write');
    if (chance.chance(0.8)) await cluster.operators.drop(chance.pick(cluster.computes), parent);
    for (const compute of cluster.computes) await compute.release(closed.name);
  }

  async #end(): Promise<void> {
    const site = this.#site;
    const { cluster, placements } = site;
    const { world } = cluster;
    await site.command('the last count', (parts) => this.#ledger.countAll(parts));
    const { volume } = await site.command('creating a volume', ({ context }) =>
      context.directory.createVolume('last'),
    );
    await site.command('dropping it', ({ timelines }) => timelines.drop('last', { force: true }));
    const volumes = [volume, ...cluster.everyWorkload.flatMap((workload) => workload.volume ?? [])];
    const isKept = (one: VolumeId): boolean => {
      const retention = cluster.chosen.retentionOf(one);
      return retention?.dropped === true && retention.pins.length === 0 && !placements.forgotten.has(one);
    };
    for (let sweeps = 0; volumes.some(isKept); sweeps += 1) {
      if (sweeps > MAX_SWEEPS) world.violate('liveness', `${volumes.filter(isKept)} are not forgotten`);
      await site.command('a sweep', ({ timelines }) => timelines.sweep());
      await site.pause(SWEEP_EVERY_MS);
    }
    await site.until(() =>
      world.nowMs - this.#surveyedAtMs < RESTING_MS ? 'a healer keeps surveying' : null,
    );
    await site.untilHealed();
    if (site.dead.size >= WRITE_QUORUM) await this.#haunt();
  }

  /** Starts the destroyed nodes with their old disks, and a compute node that reaches only them. Then all meet again. */
  async #haunt(): Promise<void> {
    const site = this.#site;
    const { cluster, dead, living } = site;
    const { world, computes } = cluster;
    const [lonely, ...others] = computes as [SimComputeNode, ...SimComputeNode[]];
    const ghosts = [...dead];
    site.note('the destroyed nodes return among themselves');
    lonely.kill();
    const reunite = site.separate([lonely, ...ghosts], [...others, ...living]);
    for (const ghost of ghosts) ghost.cutPower();
    for (const ghost of ghosts) ghost.start();
    lonely.listed = cluster.nodes.slice(0, cluster.scenario.storageNodes).map(({ config }) => config);
    const { onJoined } = lonely;
    lonely.onJoined = () => world.violate('second-cluster', 'a compute node has joined the retired nodes');
    lonely.start();
    await site.pause(HAUNTING_MS);
    site.note('the network is whole again');
    lonely.onJoined = onJoined;
    reunite();
    dead.clear();
    await site.untilHealed();
    for (const workload of cluster.workloads) await workload.untilThrough('write', () => [lonely]);
    await site.command('a count after the return', (parts) => this.#ledger.countAll(parts));
    this.#count('returns of all destroyed nodes');
  }

  #count(what: string): void {
    this.counts.set(`done ${what}`, (this.counts.get(`done ${what}`) ?? 0) + 1);
  }
}

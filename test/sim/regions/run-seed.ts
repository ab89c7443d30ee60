/** One run of two regions: draws a scenario from a seed, plays it with faults, and checks the result. */
import { Buffer } from 'node:buffer';
import { pause } from '../../../compute-node/cluster/io/pause.ts';
import { CLOCK_RATE_ERROR } from '../../../src/base/limits.ts';
import { playSeed, type StoryResult } from '../cli/story.ts';
import { type Scenario, SimCluster } from '../cluster/cluster.ts';
import { Batches } from '../cluster/model-connection.ts';
import { Links } from '../world/links.ts';
import { SimProcess } from '../world/process.ts';
import { type TraceLine, World } from '../world/world.ts';
import { Clients } from './clients.ts';
import { FAULT_KINDS, type FaultShape, linksBetween, RegionFaults } from './faults.ts';
import { Ledger } from './ledger.ts';
import { type Action, Operator, UNOBSERVED } from './operator.ts';
import { Region, VOLUME } from './region.ts';
import { SimRegions } from './transport.ts';

export interface RegionScenario extends FaultShape {
  readonly actions: readonly Action[];
  readonly maxLagMs: number | null;
  readonly windowMs: number;
  /** If false, the faults begin only when the copy exists. */
  readonly isAddHit: boolean;
  /** The typical delay of a message between the regions. */
  readonly distanceMs: number;
  /** The fraction of requests between the regions that arrive again later. */
  readonly repeats: number;
  /** The mean pause between two requests of a client. */
  readonly pauseMs: number;
  /** The fraction of requests that write. */
  readonly writes: number;
  /** What has the name in the second region at first. Clients write to a contested volume during `add`. */
  readonly namesake: 'none' | 'unused' | 'contested';
}

const CHAOS_MS = 12_000;
const CALM_LIMIT_MS = 90_000;
const LONG_WINDOW_MS = 600_000;
const ACTIONS = [
  'switchover',
  'switchover',
  'switchover',
  'promote',
  'outage',
  'cut-switchover',
  'backtrack',
  'failover',
  'takeover',
] as const;

export function runRegionSeed(
  seed: number,
  bias: Partial<RegionScenario> = {},
  trace: ((line: TraceLine) => void) | null = null,
): StoryResult {
  const world = new World(seed, trace);
  return playSeed(
    world,
    new TwoRegions(world, { ...drawScenario(world), ...bias }),
    CHAOS_MS + CALM_LIMIT_MS,
  );
}

class TwoRegions {
  readonly counts = new Map<string, number>();
  awaited = 'the volumes';
  readonly #world: World;
  readonly #scenario: RegionScenario;
  /** The machine of the clients and the operator. */
  readonly #process: SimProcess;
  readonly #regions: readonly [Region, Region];
  readonly #ledger: Ledger;
  readonly #clients: Clients;
  readonly #faults: RegionFaults;
  readonly #operator: Operator;

  constructor(world: World, scenario: RegionScenario) {
    const process = new SimProcess(world, 'clients');
    process.begin();
    const regions = makeRegions(world, scenario);
    const ledger = new Ledger(world, regions);
    const clients = new Clients(process, ledger, scenario.writes);
    const count = (what: string): void => this.#count(what);
    const faults = new RegionFaults(regions, ledger, scenario, count);
    this.#world = world;
    this.#scenario = scenario;
    this.#process = process;
    this.#regions = regions;
    this.#ledger = ledger;
    this.#clients = clients;
    this.#faults = faults;
    this.#operator = new Operator({ ...scenario, process, regions, ledger, clients, faults, count });
    world.note('world', () => JSON.stringify(scenario));
  }

  async play(): Promise<void> {
    const [first, second] = this.#regions;
    const { namesake, pauseMs, isAddHit } = this.#scenario;
    for (const { cluster } of this.#regions) cluster.start();
    await pause(this.#process, 50);
    for (const { cluster } of namesake === 'none' ? [first] : this.#regions)
      await cluster.computes[0]?.ensureVolume(VOLUME);
    if (isAddHit) this.#faults.start();
    this.#clients.start(first, pauseMs);
    await pause(this.#process, 300);
    if (namesake !== 'unused')
      this.#process.after(this.#world.chance('race').next() * 300, () =>
        this.#clients.start(second, pauseMs),
      );
    void this.#operator.add().then(() => {
      this.#faults.start();
      if (namesake === 'unused') this.#clients.start(second, pauseMs);
      return this.#operator.keepWorking();
    });
    await pause(this.#process, CHAOS_MS);
    this.#world.note('world', () => 'the fault phase ends');
    this.#operator.stop();
    this.#clients.stop();
    this.#faults.end();
    await this.#settle();
    this.#ledger.judge();
    this.#count('done acknowledged commits', this.#ledger.knownCount);
    this.#count('done tails', this.#regions.flatMap(({ tails }) => tails).length);
  }

  /** The pair may turn out to be stale, or be detached by a late request, during any of these steps. */
  async #settle(): Promise<void> {
    await this.#until("the operator's commands", () => this.#operator.running === 0);
    await this.#until('one primary and one secondary region', () => this.#ledger.isAtRest || this.#isBroken);
    await this.#serve(() => this.#isBroken);
    await this.#compare();
    if (this.#isBroken) await this.#separate();
    else this.#count('done runs that end as a pair');
  }

  get #isBroken(): boolean {
    return this.#ledger.pair === null || this.#regions.some(({ state }) => state?.stale != null);
  }

  /** Follows the manual: a stale or half-detached pair is detached. */
  async #separate(): Promise<void> {
    const stale = this.#regions.map(({ state }) => state?.stale).find((reason) => reason != null);
    const mayBeStale = this.#scenario.windowMs < LONG_WINDOW_MS || this.#operator.hasRiskedStaleCopy;
    if (stale !== undefined && !mayBeStale) this.#world.violate('stale', stale);
    this.#count(`done runs that end ${stale === undefined ? 'unpaired' : 'stale'}`);
    this.awaited = 'the detach';
    for (const region of this.#regions)
      while (region.state !== null) {
        await this.#operator.command('last detach', region, (all) => all.detach(VOLUME, true));
        await pause(this.#process, 100);
      }
    await this.#serve(() => false);
  }

  async #serve(isInVain: () => boolean): Promise<void> {
    for (const kind of ['write', 'read'] as const)
      for (const region of this.#regions) {
        this.awaited = `a ${kind} in ${region.name}`;
        await this.#clients.until(kind, region, () => region.volume === null || isInVain());
      }
  }

  async #compare(): Promise<void> {
    const [first, second] = this.#regions;
    this.awaited = 'equal pages';
    const pages = this.#regions.flatMap(({ cluster, volume }) =>
      volume === null ? [] : cluster.oracle.pagesOf(volume),
    );
    const isEqual = (page: number): boolean =>
      Buffer.compare(first.pageAt(first.end, page), second.pageAt(second.end, page)) === 0;
    while (!this.#isBroken) {
      const verified = await this.#operator.command('verify', first, (all) => all.verify(VOLUME, UNOBSERVED));
      if (verified !== null && verified.differingPages > 0)
        this.#world.violate('copy', `the pages ${verified.examples} differ`);
      if (verified !== null && pages.every(isEqual)) return;
      await pause(this.#process, 500);
    }
  }

  async #until(awaited: string, condition: () => boolean): Promise<void> {
    this.awaited = awaited;
    while (!condition()) await pause(this.#process, 50);
  }

  #count(what: string, times = 1): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + times);
  }
}

function makeRegions(world: World, { windowMs, distanceMs, repeats }: RegionScenario): [Region, Region] {
  const chance = world.chance('clusters of regions');
  const network = chance.pick([
    { typicalMs: 0.15, longestMs: 5 },
    { typicalMs: 0.6, longestMs: 40 },
  ]);
  const shared = { links: new Links(world, network), batches: new Batches() };
  const lal = chance.pick([200, 1_000]);
  const largeCommits = world.chance('scenario of large commits').pick([0, 0.2]);
  const make = (name: string, other: () => Region): Region => {
    const scenario: Scenario = {
      ...{ storageNodes: 6, spareNodes: 0, computeNodes: 2, volumes: 0, maxOpenVolumes: 12 },
      ...{ lal, windowMs, network, slowestDisk: 1, backups: null, peerMessageBytes: 100 },
      pgPages: chance.pick([3, 8]),
      cachePages: chance.pick([8, 64]),
      keptRuns: chance.pick([1, 2, 16]),
      sealWaitManifestBytes: 1_000,
      largeCommits,
      workload: { clients: 0, pauseMs: 0, writes: 0 },
      timelines: { operators: 0, pauseMs: 0, kills: 0, maxVolumes: 1, backMs: 0 },
      bulkLoads: { bulkLoads: 0, maxPages: 0 },
    };
    const cluster = new SimCluster(world, scenario, {
      ...shared,
      prefix: `${name}-`,
      regionsOf: ({ process }) => new SimRegions(name, process, other(), repeats),
    });
    for (const { process } of cluster.computes)
      process.setRate(1 + CLOCK_RATE_ERROR * chance.between(-0.9, 0.9));
    return new Region(name, cluster);
  };
  const us: Region = make('us', () => eu);
  const eu: Region = make('eu', () => us);
  for (const link of [...linksBetween(us, eu), ...linksBetween(eu, us)]) link.slownessMs = distanceMs;
  return [us, eu];
}

function drawScenario(world: World): RegionScenario {
  const chance = world.chance('scenario of regions');
  return {
    actions: chance.chance(0.15)
      ? [...ACTIONS, 'detach']
      : chance.some(ACTIONS, chance.integer(4, ACTIONS.length)),
    maxLagMs: chance.pick([null, 1_000]),
    windowMs: chance.chance(0.1) ? 1_500 : LONG_WINDOW_MS,
    distanceMs: chance.pick([1, 10, 25]),
    repeats: chance.pick([0, 0.05, 0.2]),
    pauseMs: chance.pick([60, 200]),
    namesake: chance.pick([
      'none',
      'none',
      'none',
      'none',
      'none',
      'none',
      'unused',
      'unused',
      'unused',
      'contested',
    ] as const),
    aim: chance.pick([0.1, 0.25, 0.5]),
    faults: FAULT_KINDS,
    writes: chance.pick([0.02, 0.5, 0.5, 0.5, 0.5]),
    isAddHit: chance.chance(0.2),
  };
}

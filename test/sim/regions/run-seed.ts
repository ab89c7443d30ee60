/** One run of two to four regions: draws a scenario from a seed, plays it with faults, and checks the result. */
import { pause } from '../../../compute-node/cluster/io/pause.ts';
import { CLOCK_RATE_ERROR } from '../../../src/base/limits.ts';
import { playSeed, type StoryResult } from '../cli/story.ts';
import { type Scenario, SimCluster } from '../cluster/cluster.ts';
import { Batches } from '../cluster/model-connection.ts';
import { Links } from '../world/links.ts';
import { SimProcess } from '../world/process.ts';
import { type TraceLine, World } from '../world/world.ts';
import { Clients } from './clients.ts';
import { Ending } from './ending.ts';
import { FAULT_KINDS, type FaultShape, linksBetween, RegionFaults } from './faults.ts';
import { Ledger } from './ledger.ts';
import { type Action, Operator } from './operator.ts';
import { Region, VOLUME } from './region.ts';
import { SimRegions, type TransportShape } from './transport.ts';

export interface RegionScenario extends FaultShape, TransportShape {
  readonly regions: number;
  readonly actions: readonly Action[];
  /** The limit of each added region. */
  readonly maxLagsMs: readonly (number | null)[];
  /** If true, the regions after the second are added among the other commands. */
  readonly isAddedLate: boolean;
  /** How far the second region's wall clocks are ahead. Later promotions then take equal numbers. */
  readonly skewMs: number;
  readonly windowMs: number;
  /** If false, the faults begin only when the copy exists. */
  readonly isAddHit: boolean;
  /** The typical delay of a message between the regions. */
  readonly distanceMs: number;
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
const NAMES = ['us', 'eu', 'asia', 'africa'];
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
const ACTIONS_OF_MANY = [...ACTIONS, 'uneven-outage', 'double-promotion', 'absence', 'absence'] as const;

export function runRegionSeed(
  seed: number,
  bias: Partial<RegionScenario> = {},
  trace: ((line: TraceLine) => void) | null = null,
): StoryResult {
  const world = new World(seed, trace);
  return playSeed(
    world,
    new RegionStory(world, { ...drawScenario(world, bias.regions), ...bias }),
    CHAOS_MS + CALM_LIMIT_MS,
  );
}

class RegionStory {
  readonly counts = new Map<string, number>();
  readonly #world: World;
  readonly #scenario: RegionScenario;
  /** The machine of the clients and the operator. */
  readonly #process: SimProcess;
  readonly #regions: readonly Region[];
  readonly #ledger: Ledger;
  readonly #clients: Clients;
  readonly #faults: RegionFaults;
  readonly #operator: Operator;
  readonly #ending: Ending;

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
    const parts = { ...scenario, process, regions, ledger, clients, faults, count };
    this.#operator = new Operator(parts);
    this.#ending = new Ending(parts, this.#operator, scenario.windowMs < LONG_WINDOW_MS);
    world.note('world', () => JSON.stringify(scenario));
  }

  get awaited(): string {
    return this.#ending.awaited;
  }

  async play(): Promise<void> {
    const [first, second, ...later] = this.#regions as [Region, Region, ...Region[]];
    const { namesake, pauseMs, isAddHit, isAddedLate } = this.#scenario;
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
    void this.#operator.add(second).then(async () => {
      if (namesake === 'unused') this.#clients.start(second, pauseMs);
      const adding = this.#addAll(later);
      if (!isAddedLate) await adding;
      this.#faults.start();
      return this.#operator.keepWorking();
    });
    await pause(this.#process, CHAOS_MS);
    this.#world.note('world', () => 'the fault phase ends');
    this.#operator.stop();
    this.#clients.stop();
    this.#faults.end();
    await this.#ending.settle();
    this.#ledger.judge();
    this.#count('done acknowledged commits', this.#ledger.knownCount);
    this.#count('done tails', this.#regions.flatMap(({ tails }) => tails).length);
  }

  async #addAll(regions: readonly Region[]): Promise<void> {
    const { isAddedLate, pauseMs } = this.#scenario;
    for (const region of regions) {
      if (isAddedLate) await pause(this.#process, this.#world.chance(`add of ${region.name}`).next() * 3_000);
      await this.#operator.add(region);
      this.#clients.start(region, pauseMs);
    }
  }

  #count(what: string, times = 1): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + times);
  }
}

function makeRegions(world: World, shape: RegionScenario): Region[] {
  const { windowMs, distanceMs, skewMs } = shape;
  const chance = world.chance('clusters of regions');
  const network = chance.pick([
    { typicalMs: 0.15, longestMs: 5 },
    { typicalMs: 0.6, longestMs: 40 },
  ]);
  const shared = { links: new Links(world, network), batches: new Batches() };
  const lal = chance.pick([200, 1_000]);
  const largeCommits = world.chance('scenario of large commits').pick([0, 0.2]);
  const make = (name: string): Region => {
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
      regionsOf: ({ process }) =>
        new SimRegions(
          name,
          process,
          regions.filter((other) => other.name !== name),
          shape,
        ),
    });
    for (const { process } of cluster.computes)
      process.setRate(1 + CLOCK_RATE_ERROR * chance.between(-0.9, 0.9));
    return new Region(name, cluster);
  };
  const regions: Region[] = NAMES.slice(0, shape.regions).map(make);
  const { computes = [], nodes = [] } = regions[1]?.cluster ?? {};
  for (const { process } of [...computes, ...nodes]) process.wallSkewMs = skewMs;
  for (const from of regions)
    for (const to of regions)
      for (const link of from === to ? [] : linksBetween(from, to)) link.slownessMs = distanceMs;
  return regions;
}

function drawScenario(world: World, wanted?: number): RegionScenario {
  const chance = world.chance('scenario of regions');
  const drawn = chance.pick([2, 3, 4]);
  const regions = wanted ?? drawn;
  const actions = regions === 2 ? ACTIONS : ACTIONS_OF_MANY;
  const limits = chance.pick([[null], [null], [1_000], [null, 1_000]]);
  return {
    regions,
    actions: chance.chance(0.15)
      ? [...actions, 'detach']
      : chance.some(actions, chance.integer(4, actions.length)),
    maxLagsMs: NAMES.slice(1).map(() => chance.pick(limits)),
    isAddedLate: chance.chance(0.35),
    skewMs: chance.pick([0, 3_600_000]),
    windowMs: chance.chance(0.1) ? 1_500 : LONG_WINDOW_MS,
    distanceMs: chance.pick([1, 10, 25]),
    repeats: chance.pick([0, 0.05, 0.2]),
    pauseMs: chance.pick([30, 100]) * regions,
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
      regions === 2 ? 'contested' : 'unused',
    ] as const),
    aim: chance.pick([0.1, 0.25, 0.5]),
    faults: FAULT_KINDS,
    writes: chance.pick([0.02, 0.5, 0.5, 0.5, 0.5]),
    isAddHit: chance.chance(0.2),
  };
}

/** One run of a deployment: draws a scenario from a seed, plays it with faults, and checks the result. */
import { pause } from '../../../compute-node/cluster/io/pause.ts';
import { standbyNameOf } from '../../../compute-node/features/deploy/members.ts';
import { playSeed, type StoryResult } from '../cli/story.ts';
import { type Scenario, SimCluster } from '../cluster/cluster.ts';
import { VOLUME } from '../regions/region.ts';
import { SimProcess } from '../world/process.ts';
import { type TraceLine, World } from '../world/world.ts';
import { modelDeploySql } from './applier.ts';
import { Clients } from './clients.ts';
import { DeploymentFaults, FAULT_KINDS, type FaultShape, LASTS_MS } from './faults.ts';
import { ACTIONS, Operator, type OperatorShape, WINDOW_MS } from './operator.ts';
import { Sides } from './sides.ts';

export interface DeploymentScenario extends FaultShape, OperatorShape {
  /** The mean pause between two requests of a client. */
  readonly pauseMs: number;
}

const CHAOS_MS = 8_000;
const CALM_LIMIT_MS = 60_000;

export function runDeploymentSeed(
  seed: number,
  bias: Partial<DeploymentScenario> = {},
  trace: ((line: TraceLine) => void) | null = null,
): StoryResult {
  const world = new World(seed, trace);
  return playSeed(
    world,
    new DeploymentRun(world, { ...drawScenario(world), ...bias }),
    CHAOS_MS + CALM_LIMIT_MS,
  );
}

class DeploymentRun {
  readonly counts = new Map<string, number>();
  awaited = 'the volume';
  readonly #scenario: DeploymentScenario;
  /** The machine of the clients and the operators. */
  readonly #process: SimProcess;
  readonly #sides: Sides;
  readonly #clients: Clients;
  readonly #faults: DeploymentFaults;
  readonly #operator: Operator;

  constructor(world: World, scenario: DeploymentScenario) {
    const process = new SimProcess(world, 'clients');
    process.begin();
    const sides = new Sides(new SimCluster(world, drawCluster(world)));
    for (const compute of sides.cluster.computes) compute.deploySql = modelDeploySql(compute, sides);
    const clients = new Clients(process, sides);
    const count = (what: string): void => void this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
    this.#scenario = scenario;
    this.#process = process;
    this.#sides = sides;
    this.#clients = clients;
    this.#faults = new DeploymentFaults(sides, scenario, count);
    this.#operator = new Operator({ ...scenario, process, sides, clients, count });
    world.note('world', () => JSON.stringify(scenario));
  }

  async play(): Promise<void> {
    const { cluster } = this.#sides;
    cluster.start();
    await pause(this.#process, 50);
    await cluster.computes[0]?.ensureVolume(VOLUME);
    await this.#clients.until('write', 0);
    this.#clients.start(this.#scenario.pauseMs);
    this.#faults.start();
    this.#operator.start();
    await pause(this.#process, CHAOS_MS);
    cluster.world.note('world', () => 'the fault phase ends');
    this.#operator.stop();
    this.#clients.stop();
    this.#faults.end();
    await this.#settle();
    this.counts.set('done acknowledged commits', this.#clients.lsns.length);
  }

  /** Requests for the name must be all that the deployment needs to recover. */
  async #settle(): Promise<void> {
    const sides = this.#sides;
    await this.#until("the operator's commands", () => this.#operator.running === 0);
    await this.#serve();
    await this.#until('a standby that has its name and all rows', () => {
      const { member, writable } = sides;
      if (member === null || member.phase === 'migrating') return true;
      if (member.phase !== 'following' || writable === null) return false;
      const isNamed = sides.volumeNamed(standbyNameOf(member)) === member.standby;
      return isNamed && sides.differenceOf(writable, member.standby).length === 0;
    });
    this.awaited = 'the finish';
    while (sides.member !== null)
      if (!(await this.#operator.command('last finish', (all) => all.finish(VOLUME))))
        await pause(this.#process, 200);
    await this.#serve();
  }

  async #serve(): Promise<void> {
    for (const kind of ['write', 'read'] as const)
      for (const index of this.#sides.cluster.computes.keys()) {
        this.awaited = `a ${kind}`;
        await this.#clients.until(kind, index);
      }
  }

  async #until(awaited: string, condition: () => boolean): Promise<void> {
    this.awaited = awaited;
    while (!condition()) await pause(this.#process, 50);
  }
}

export function drawCluster(world: World): Scenario {
  const chance = world.chance('cluster of a deployment');
  return {
    ...{ storageNodes: 6, spareNodes: 0, volumes: 0, maxOpenVolumes: 12, lal: 1_000, windowMs: WINDOW_MS },
    ...{ pgPages: 8, slowestDisk: 1, backups: null, peerMessageBytes: 100, sealWaitManifestBytes: 1_000 },
    computeNodes: chance.integer(2, 3),
    network: chance.pick([
      { typicalMs: 0.15, longestMs: 5 },
      { typicalMs: 0.6, longestMs: 40 },
    ]),
    cachePages: chance.pick([8, 64]),
    keptRuns: chance.pick([2, 16]),
    largeCommits: world.chance('scenario of large commits').pick([0, 0.1]),
    workload: { clients: 0, pauseMs: 0, writes: 0 },
    timelines: { operators: 0, pauseMs: 0, kills: 0, maxVolumes: 1, backMs: 0 },
    bulkLoads: { bulkLoads: 0, maxPages: 0 },
  };
}

function drawScenario(world: World): DeploymentScenario {
  const chance = world.chance('scenario of a deployment');
  return {
    actions: chance.some(ACTIONS, chance.integer(1, 4)),
    finishes: chance.pick([0, 0.15]),
    pauseMs: chance.pick([60, 200]),
    aim: chance.pick([0, 0.05, 0.15]),
    faults: FAULT_KINDS,
    stalls: chance.pick([0, 0.005, 0.02]),
    stalled: '',
    stallsMs: LASTS_MS,
    aimAtStalls: chance.pick([0, 0.3]),
  };
}

/**
 * One name is created, reset, switched and dropped again and again, while faults leave the outcomes of these commands
 * unknown. Clients keep using the name at every compute node, and holders.ts checks which volume responds.
 */
import type { NodeParts } from '../../../compute-node/assembly.ts';
import { pause } from '../../../compute-node/cluster/io/pause.ts';
import { TENANT_TERM_MS } from '../../../src/register/tenant.ts';
import { playSeed, type StoryResult } from '../cli/story.ts';
import { SimCluster } from '../cluster/cluster.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import { modelDeploySql } from '../deployments/applier.ts';
import { transactionOf } from '../deployments/clients.ts';
import { DeploymentFaults, FAULT_KINDS, type FaultShape, LASTS_MS } from '../deployments/faults.ts';
import { drawCluster } from '../deployments/run-seed.ts';
import { UNOBSERVED } from '../regions/operator.ts';
import { VOLUME } from '../regions/region.ts';
import { type Caller, request, requestAtPrimary } from '../regions/transport.ts';
import { SimProcess } from '../world/process.ts';
import type { Chance } from '../world/random.ts';
import { type TraceLine, World } from '../world/world.ts';
import { Holders } from './holders.ts';

const COMMANDS = ['drop', 'forced drop', 'reset', 'deploy', 'close', 'failover'] as const;
const REQUESTS = ['write', 'strong read', 'snapshot read'] as const;

export interface NameScenario extends FaultShape {
  /** What the operators do to a volume that has the name. */
  readonly commands: readonly (typeof COMMANDS)[number][];
  readonly operators: number;
  /** The longest pause between two requests of a client. */
  readonly pauseMs: number;
  /** The probability that a client closes its connection after a response. */
  readonly hangUps: number;
}

const TEMPLATE = { name: 'template', pointInTime: null };
const CHAOS_MS = 5_000;
const CALM_LIMIT_MS = 90_000;

export function runNameSeed(
  seed: number,
  bias: Partial<NameScenario> = {},
  trace: ((line: TraceLine) => void) | null = null,
): StoryResult {
  const world = new World(seed, trace);
  return playSeed(world, new NameRun(world, { ...drawScenario(world), ...bias }), CHAOS_MS + CALM_LIMIT_MS);
}

class NameRun {
  readonly counts = new Map<string, number>();
  awaited = 'the template';
  readonly #scenario: NameScenario;
  /** The machine of the clients and the operators. */
  readonly #process: SimProcess;
  readonly #holders: Holders;
  readonly #faults: DeploymentFaults;
  readonly #chance: Chance;
  readonly #commands: Promise<unknown>[] = [];
  #connections = 0;
  #isCalm = false;

  constructor(world: World, scenario: NameScenario) {
    this.#scenario = scenario;
    this.#process = new SimProcess(world, 'clients');
    this.#process.begin();
    this.#chance = world.chance('users of a name');
    const holders = new Holders(new SimCluster(world, drawCluster(world)));
    for (const compute of holders.cluster.computes) compute.deploySql = modelDeploySql(compute, holders);
    this.#holders = holders;
    this.#faults = new DeploymentFaults(holders, scenario, (what) => this.#count(what));
    world.note('world', () => JSON.stringify(scenario));
  }

  async play(): Promise<void> {
    const { cluster } = this.#holders;
    cluster.start();
    await pause(this.#process, 50);
    await cluster.computes[0]?.ensureVolume(TEMPLATE.name);
    this.#faults.start();
    for (const compute of cluster.computes) void this.#runClient(compute);
    for (let i = 0; i < this.#scenario.operators; i += 1) void this.#runOperator();
    await pause(this.#process, CHAOS_MS);
    this.#isCalm = true;
    this.#faults.end();
    this.awaited = "the operators' commands";
    await Promise.all(this.#commands);
    this.awaited = 'a volume that responds at every compute node';
    for (const compute of cluster.computes) {
      while (!(await this.#use(compute, 'write'))) {
        if (this.#holders.current === null) await this.#create();
        await pause(this.#process, 200);
      }
    }
  }

  async #runClient(compute: SimComputeNode): Promise<void> {
    for (let kept: string | null = null; !this.#isCalm;) {
      const connection: string = kept ?? this.#newConnection();
      const keeps = !this.#chance.chance(this.#scenario.hangUps);
      kept =
        (await this.#use(compute, this.#chance.pick(REQUESTS), connection, keeps)) && keeps
          ? connection
          : null;
      await pause(this.#process, this.#chance.next() * this.#scenario.pauseMs);
    }
  }

  async #runOperator(): Promise<void> {
    while (!this.#isCalm) {
      const command = this.#operate();
      this.#commands.push(command);
      await Promise.race([command, pause(this.#process, this.#chance.pick([100, 1_500]))]);
      await pause(this.#process, this.#chance.next() * this.#chance.pick([10, 300]));
    }
  }

  /** A user often makes a request just before a command, and just after it. */
  async #operate(): Promise<void> {
    const { current, member, cluster } = this.#holders;
    const compute = this.#chance.pick(cluster.computes);
    if (this.#chance.chance(0.5)) void this.#use(compute, 'strong read');
    await pause(this.#process, this.#chance.next() * 10);
    await (current === null ? this.#create() : member === null ? this.#change() : this.#advanceDeployment());
    void this.#use(compute, this.#chance.pick(REQUESTS));
  }

  #create(): Promise<unknown> {
    if (this.#chance.chance(0.3)) return this.#send('create', ({ catalog }) => catalog.create(VOLUME));
    return this.#send('clone', ({ timelines }) => timelines.clone(TEMPLATE, VOLUME));
  }

  async #change(): Promise<unknown> {
    const command = this.#chance.pick(this.#scenario.commands);
    const volume = this.#holders.current!;
    switch (command) {
      case 'drop':
      case 'forced drop': {
        const options = { force: command !== 'drop', volume };
        const isDropped = await this.#send(command, ({ timelines }) => timelines.drop(VOLUME, options));
        return isDropped && this.#holders.onDropReturned(volume);
      }
      case 'reset':
        return this.#send(command, ({ features: { previews } }) =>
          previews.make(TEMPLATE, VOLUME, { reset: true, requireAdmin: () => {} }),
        );
      case 'deploy':
        return this.#send(command, ({ features: { deploy: deployments } }) => deployments.create(VOLUME));
      case 'close':
        return this.#send(command, ({ volumes }) => volumes.closeVisited(VOLUME, CHAOS_MS));
      case 'failover':
        return this.#send(command, ({ failovers }) => failovers.move(VOLUME, null));
    }
  }

  #advanceDeployment(): Promise<unknown> {
    const { rules, verification, hasSwitched } = this.#holders.member ?? {};
    if (hasSwitched !== false)
      return this.#send('finish', ({ features: { deploy: deployments } }) => deployments.finish(VOLUME));
    return this.#send('switch', async ({ features: { deploy: deployments } }) => {
      if (rules === null) await deployments.follow(VOLUME, { maps: {}, mapsBack: {}, own: [] }, UNOBSERVED);
      if (verification === null) await deployments.verify(VOLUME, UNOBSERVED);
      await deployments.switch(VOLUME, UNOBSERVED);
    });
  }

  #send(what: string, act: (node: NodeParts) => Promise<unknown>): Promise<boolean> {
    const compute = this.#chance.pick(this.#holders.cluster.computes);
    return this.#attempt(what, compute, 30_000, (caller) =>
      requestAtPrimary(caller, async (primary) => act(await primary.parts())),
    );
  }

  async #use(
    compute: SimComputeNode,
    kind: (typeof REQUESTS)[number],
    connection = this.#newConnection(),
    keeps = false,
  ): Promise<boolean> {
    const { world, links, nodes } = this.#holders.cluster;
    const isolation = kind === 'snapshot read' ? 'snapshot' : 'strong';
    const sinceMs = world.nowMs - (isolation === 'strong' ? 0 : TENANT_TERM_MS);
    const transaction = transactionOf([
      kind === 'write'
        ? { kind, key: 'R0', value: this.#chance.integer(1, 2 ** 30) }
        : { kind: 'read-register', key: 'R0' },
    ]);
    const isDone = await this.#attempt(kind, compute, 2_000, async (caller) => {
      const { volume } = await request(caller, () =>
        compute.run(VOLUME, connection, { ...transaction, isolation }),
      );
      const isConnected = nodes.every(({ nodeId }) => links.isCleanSince(compute.computeId, nodeId, sinceMs));
      if (isolation === 'strong' || isConnected)
        this.#holders.check(`a ${kind} at ${compute.computeId}`, volume, sinceMs);
    });
    if (!isDone || !keeps) compute.process.later(1, 'hang-up', () => compute.hangUp(VOLUME, connection));
    return isDone;
  }

  /** Returns false if `work` has failed, which may leave its outcome unknown. */
  async #attempt(
    what: string,
    compute: SimComputeNode,
    timeoutMs: number,
    work: (caller: Caller) => Promise<unknown>,
  ): Promise<boolean> {
    const note = (text: string): void =>
      this.#process.world.note('user', () => `${what} at ${compute.computeId} ${text}`);
    note('begins');
    try {
      await work({ process: this.#process, region: this.#holders, compute, timeoutMs });
      note('succeeds');
      this.#count(`done ${what}`);
      return true;
    } catch (error) {
      note(`fails: ${(error as Error).message}`);
      return false;
    }
  }

  #newConnection(): string {
    this.#connections += 1;
    return `connection-${this.#connections}`;
  }

  #count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }
}

function drawScenario(world: World): NameScenario {
  const chance = world.chance('scenario of a name');
  return {
    commands: [chance.pick(COMMANDS.slice(0, 2)), ...chance.some(COMMANDS, chance.integer(1, 4))],
    operators: chance.integer(1, 2),
    pauseMs: chance.pick([100, 600]),
    hangUps: chance.pick([0.3, 1]),
    aim: chance.pick([0, 0.1, 0.3]),
    faults: FAULT_KINDS,
    stalls: chance.pick([0, 0.02]),
    stalled: '',
    stallsMs: LASTS_MS,
    aimAtStalls: chance.pick([0, 0.3]),
  };
}

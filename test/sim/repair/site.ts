/** A simulated cluster as its operator sees it: machines that are added, cut off and destroyed, and commands that are repeated. */
import type { NodeParts } from '../../../compute-node/assembly.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import { isLost, isVacated } from '../../../src/register/node-states.ts';
import type { SimCluster } from '../cluster/cluster.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import type { SimStorageNode } from '../cluster/storage-node.ts';
import type { Chance } from '../world/random.ts';
import { Placements } from './placements.ts';

type Machine = SimStorageNode | SimComputeNode;

/** A repair takes long, and the ordinary simulator's constant scrubbing would cost much of a run's time. */
export const SLOW_UPKEEP = { scrubIntervalMs: 600_000, collectIntervalMs: 5_000 };
const LOOK_EVERY_MS = 100;
const RETRY_MS = 300;
/** A healer may wait for the turns of two others, and then for a visit that fails after a minute. */
const PATIENCE_MS = 90_000;

export class Site {
  readonly cluster: SimCluster;
  readonly placements: Placements;
  readonly chance: Chance;
  /** The storage nodes that were destroyed and have not returned. */
  readonly dead = new Set<SimStorageNode>();
  awaited = 'the start';

  constructor(cluster: SimCluster) {
    this.cluster = cluster;
    this.placements = new Placements(cluster);
    this.chance = cluster.world.chance('repair');
    for (const node of cluster.nodes) node.listed = cluster.nodes.map(({ config }) => config);
  }

  get living(): SimStorageNode[] {
    return this.cluster.nodes.filter((node) => !this.dead.has(node));
  }

  note(text: string): void {
    this.cluster.world.note('fault', () => text);
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.cluster.world.after(ms, null, 'story', resolve));
  }

  /** Waits until `whyNot` returns null. */
  async until(whyNot: () => string | null, everyMs = LOOK_EVERY_MS): Promise<void> {
    const { world } = this.cluster;
    const untilMs = world.nowMs + PATIENCE_MS;
    for (let why = whyNot(); why !== null; why = whyNot()) {
      this.awaited = why;
      if (world.nowMs > untilMs) world.violate('liveness', `for ${PATIENCE_MS} ms: ${why}`);
      await this.pause(everyMs);
    }
  }

  untilLost({ nodeId }: SimStorageNode, is = true): Promise<void> {
    const why = `${nodeId} ${is ? 'is not' : 'is still'} declared lost`;
    return this.until(() => (isLost(this.placements.value, nodeId) === is ? null : why), 10);
  }

  /** Waits until everything has six copies, and the cluster register says of each node what is true. */
  untilHealed(): Promise<void> {
    return this.until(() => {
      const { value } = this.placements;
      const starting = this.cluster.computes.find(({ serve }) => serve === null);
      if (starting !== undefined) return `${starting.computeId} does not join`;
      for (const { nodeId } of value.nodes) {
        const node = this.cluster.node(nodeId);
        if (this.dead.has(node) && !isVacated(value, nodeId))
          return this.placements.whatLacksCopies() ?? `${nodeId} is not vacated`;
        if (!this.dead.has(node) && (isLost(value, nodeId) || !node.core?.isReady || !node.core.isIntact))
          return `${nodeId} is not back in service`;
      }
      return this.placements.whatLacksCopies();
    });
  }

  /** Runs a command at some compute node, and repeats it until it succeeds. */
  async command<Result>(
    what: string,
    act: (parts: NodeParts, compute: SimComputeNode) => Promise<Result>,
  ): Promise<Result> {
    const { world, computes } = this.cluster;
    const untilMs = world.nowMs + PATIENCE_MS;
    for (;;) {
      this.awaited = what;
      const outcome = await this.#attempt(this.chance.pick(computes), act);
      if (typeof outcome !== 'string') return outcome.result;
      world.note('operator', () => `${what}: ${outcome}`);
      if (world.nowMs > untilMs) world.violate('liveness', `${what}: ${outcome}`);
      await this.pause(RETRY_MS);
    }
  }

  /** Starts an empty node and adds it. */
  async addSpare(az: string): Promise<SimStorageNode> {
    const { spares, nodes } = this.cluster;
    const at = spares.findIndex((spare) => spare.az === az);
    if (at < 0) throw new Error(`${az} has no more spares`);
    const [node] = spares.splice(at, 1) as [SimStorageNode];
    await this.giveList(node);
    nodes.push(node);
    this.note(`adds ${node.nodeId}, which lists ${node.listed?.map(({ nodeId }) => nodeId)}`);
    node.start();
    await this.command(`adding ${node.nodeId}`, ({ operations }) => operations.add(node.config));
    return node;
  }

  /** A new node's configuration is that of the first nodes, or lists the living ones. */
  protected async giveList(node: SimStorageNode): Promise<void> {
    const { nodes, scenario } = this.cluster;
    const first = nodes.slice(0, scenario.storageNodes);
    const isOutdated = this.chance.chance(0.5) && first.some((one) => !this.dead.has(one));
    node.listed = [...(isOutdated ? first : this.living), node].map(({ config }) => config);
  }

  /** The machine of a `silent` node responds to nothing. Another refuses connections. */
  destroy(node: SimStorageNode, isSilent = this.chance.chance(0.5)): void {
    this.note(`destroys ${node.nodeId}`);
    this.placements.excused.add(node.nodeId);
    this.dead.add(node);
    if (isSilent) node.process.stop(false);
    else node.cutPower();
  }

  /** A silent node may also go on where it stopped. */
  revive(node: SimStorageNode): void {
    this.note(`${node.nodeId} returns`);
    this.dead.delete(node);
    if (this.chance.chance(0.5)) node.cutPower();
    node.process.goOn();
    node.start();
  }

  /** Kills a compute node, and starts it later with a list of which only some nodes live. */
  async restartCompute(compute: SimComputeNode, downMs: number): Promise<void> {
    const { chance, placements } = this;
    compute.kill();
    await this.pause(downMs);
    const known = this.living.filter(({ nodeId }) => placements.seats.includes(nodeId));
    const listed = [...this.dead, ...chance.some(known, chance.integer(2, 3))];
    compute.listed = chance.some(listed, listed.length).map(({ config }) => config);
    this.note(`${compute.computeId} lists ${compute.listed.map(({ nodeId }) => nodeId)}`);
    compute.start();
  }

  /** Cuts the links between two groups, and returns the function that repairs them. */
  separate(some: readonly Machine[], others: readonly Machine[]): () => void {
    const { links } = this.cluster;
    const cut = some.flatMap(({ process: a }) =>
      others.flatMap(({ process: b }) => [links.between(a.name, b.name), links.between(b.name, a.name)]),
    );
    links.change(cut, (link) => void link.cuts++);
    return () => links.change(cut, (link) => void link.cuts--);
  }

  /** Returns the reason if the attempt fails. */
  #attempt<Result>(
    compute: SimComputeNode,
    act: (parts: NodeParts, compute: SimComputeNode) => Promise<Result>,
  ): Promise<{ readonly result: Result } | string> {
    if (compute.serve === null) return Promise.resolve(`${compute.computeId} has not joined`);
    return new Promise((resolve, reject) => {
      const onKilled = (): void => resolve(`${compute.computeId} was killed`);
      compute.callers.add(onKilled);
      compute
        .parts()
        .then((parts) => act(parts, compute))
        .then(
          (result) => resolve({ result }),
          (error: unknown) => (isTidemarkError(error) ? resolve(error.message) : reject(error)),
        )
        .finally(() => compute.callers.delete(onKilled));
    });
  }
}

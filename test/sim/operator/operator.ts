/** The operator's choices, everyday steps and expectations, which the episodes share. */
import { listForJoining } from '../../../cli/process/join.ts';
import type { NodeOperations, OperationProgress } from '../../../compute-node/operations/nodes.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type { Workload } from '../cluster/client.ts';
import type { SimCluster } from '../cluster/cluster.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import type { SimStorageNode } from '../cluster/storage-node.ts';
import { Site } from '../repair/site.ts';
import type { Network } from './network.ts';

/** The time within which a cluster commits after its last disk is back. */
export const RETURN_MS = 30_000;
/** The time within which a cluster commits while at most two nodes are absent. It allows for a takeover. */
export const OUTAGE_MS = 12_000;

type Choice = string | number | boolean;

export class Operator extends Site {
  readonly network: Network;
  readonly counts = new Map<string, number>();
  /** What has been chosen so far, in the form that `--bias` takes. */
  readonly choices: Record<string, Choice> = {};
  readonly #bias: Readonly<Record<string, unknown>>;
  #volumes = 0;

  constructor(cluster: SimCluster, network: Network, bias: Readonly<Record<string, unknown>>) {
    super(cluster);
    this.network = network;
    this.#bias = bias;
    for (const node of [...cluster.nodes, ...cluster.spares]) {
      network.plugIn(node);
      this.placements.excused.add(node.nodeId);
      node.onExit = ({ message }) => cluster.world.violate('exit', `${node.nodeId} has stopped: ${message}`);
    }
  }

  /** Picks an option, unless the bias has a field of this name. */
  choose<const Option extends Choice>(name: string, options: readonly Option[]): Option {
    const drawn = this.chance.pick(options);
    const option = (this.#bias[name] ?? drawn) as Option;
    this.choices[name] = option;
    this.note(`chooses ${name}: ${option}`);
    return option;
  }

  count(what: string): void {
    this.counts.set(`done ${what}`, (this.counts.get(`done ${what}`) ?? 0) + 1);
  }

  /** The living nodes that keep the metadata, in random order. */
  seated(count = 6): SimStorageNode[] {
    const { seats } = this.placements;
    return this.chance.some(
      this.living.filter(({ nodeId }) => seats.includes(nodeId)),
      count,
    );
  }

  /** Gives every process the present list for its next start. */
  updateLists(): void {
    const listed = configsOf(this.living);
    for (const machine of [...this.living, ...this.cluster.computes]) machine.listed = listed;
  }

  /** Half of the new nodes start with `--join`. */
  protected override async giveList(node: SimStorageNode): Promise<void> {
    if (this.choose('sparesJoin', [false, true]))
      await this.command(`joining ${node.nodeId}`, ({ operations }) => join(node, operations));
    else await super.giveList(node);
  }

  /** Stops the nodes in the given way. */
  async switchOff(nodes: readonly SimStorageNode[], how: 'stop' | 'kill' | 'power cut'): Promise<void> {
    this.note(`${how}: ${namesOf(nodes)}`);
    if (how === 'stop') await Promise.all(nodes.map((node) => this.#stop(node)));
    else for (const node of nodes) how === 'kill' ? node.kill() : node.cutPower();
  }

  /** Starts the nodes in this order, with pauses of up to `gapMs`. */
  async boot(nodes: readonly SimStorageNode[], gapMs: number): Promise<void> {
    for (const [at, node] of nodes.entries()) {
      if (at > 0 && gapMs > 0) await this.pause(gapMs * this.chance.between(0.3, 1));
      node.start();
    }
  }

  /** Starts a compute node again with this list, and expects it to join. */
  async rejoin(compute: SimComputeNode, listed: readonly ClusterNode[]): Promise<void> {
    compute.kill();
    compute.listed = listed;
    compute.start();
    const what = `${compute.computeId}, which lists ${listed.map(({ address }) => address)}, does not join`;
    await this.within(RETURN_MS, 'joining', what, () => this.until(() => (compute.serve ? null : what)));
  }

  /** Expects every volume to commit, and a new one to be created, which needs the metadata. */
  async expectWrites(limitMs: number, when: string): Promise<void> {
    const { workloads, computes } = this.cluster;
    const rule = limitMs === OUTAGE_MS ? 'outage' : 'closed';
    const write = (workload: Workload): Promise<void> =>
      this.within(limitMs, rule, `${workload.name} does not commit ${when}`, () =>
        workload.untilThrough('write', () => computes),
      );
    const key = `retention/compute-probe-${++this.#volumes}`;
    const changing = this.within(limitMs, rule, `the metadata cannot be changed ${when}`, () =>
      this.command('changing the metadata', ({ context: { directory } }) =>
        directory.registers.change(key, directory.metadata, () => Uint8Array.of(1)),
      ),
    );
    await Promise.all([...workloads.map(write), changing]);
    // The second volume is closed most of the time, so that the next write has to open it.
    for (const compute of computes) compute.release(workloads[1]?.name ?? '').catch(() => undefined);
  }

  /** Stops two nodes for as long as it takes to commit without them. */
  async expectWritesWithout(nodes: readonly SimStorageNode[], when: string): Promise<void> {
    await this.switchOff(nodes, this.chance.pick(['kill', 'power cut']));
    await this.expectWrites(OUTAGE_MS, `without ${namesOf(nodes)}, ${when}`);
    await this.boot(nodes, 0);
  }

  /** Drains the node, or replaces it with `taker`, and then removes it and switches it off. */
  async retire(node: SimStorageNode, taker: SimStorageNode | null): Promise<void> {
    const { nodeId } = node;
    const empty = (operations: NodeOperations): AsyncGenerator<OperationProgress> =>
      taker === null
        ? operations.drain(nodeId, () => false)
        : operations.replace(nodeId, taker.nodeId, () => false);
    this.note(taker === null ? `drains ${nodeId}` : `replaces ${nodeId} with ${taker.nodeId}`);
    await this.within(4 * RETURN_MS, 'move', `${nodeId} is not retired`, () =>
      this.command(`retiring ${nodeId}`, async ({ operations }) => {
        if (this.placements.value.removed?.some((one) => one.nodeId === nodeId)) return;
        for await (const _ of empty(operations));
        await operations.remove(nodeId);
      }),
    );
    if (!this.dead.has(node)) this.destroy(node, false);
  }

  async within(limitMs: number, rule: string, failure: string, act: () => Promise<unknown>): Promise<void> {
    const { world } = this.cluster;
    const deadline = world.after(limitMs, null, 'deadline', () =>
      world.violate(rule, `for ${limitMs} ms, ${failure}`),
    );
    await act();
    deadline.isCancelled = true;
  }

  /** A node that is still starting is killed. */
  async #stop(node: SimStorageNode): Promise<void> {
    if (node.core === null) node.kill();
    else await node.stop();
  }
}

/** Gives the node the list that `--join` would fetch. */
export async function join(node: SimStorageNode, operations: NodeOperations): Promise<void> {
  node.listed = listForJoining(await operations.list(), node.config);
  node.hasJoined = true;
}

export function configsOf(nodes: readonly SimStorageNode[]): ClusterNode[] {
  return nodes.map(({ config }) => config);
}

export function namesOf(nodes: readonly SimStorageNode[]): string {
  return nodes.map(({ process }) => process.name).join(', ');
}

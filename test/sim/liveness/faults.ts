/**
 * Half-failures: partitions between any pairs of processes, in one direction or both, hung disks, and processes that
 * are dead or frozen. A fault inside the core ends at a given time, and every other one lasts for ever.
 */
import type { SimCluster } from '../cluster/cluster.ts';
import type { Chance } from '../world/random.ts';

const FOR_EVER_MS = 1e9;

export class HalfFailures {
  readonly #cluster: SimCluster;
  readonly #chance: Chance;
  /** The names of the processes that become healthy among themselves. */
  readonly #core: readonly string[];
  readonly #healsAtMs: number;

  constructor(cluster: SimCluster, core: readonly string[], healsAtMs: number) {
    this.#cluster = cluster;
    this.#chance = cluster.world.chance('half-failures');
    this.#core = core;
    this.#healsAtMs = healsAtMs;
  }

  /** Plans random faults. Half of the partitions concern a compute node, which a random pair seldom does. */
  planRandom(count: number): void {
    const { nodes, computes, names } = this.#cluster;
    const chance = this.#chance;
    const partition = (one: string): void =>
      this.partition(one, chance.pick(names.filter((name) => name !== one)));
    const kinds = [
      () => partition(chance.pick(names)),
      () => partition(chance.pick(names)),
      () => partition(chance.pick(computes).computeId),
      () => partition(chance.pick(computes).computeId),
      () => this.hangDisk(chance.pick(nodes).nodeId),
      () => this.halt(chance.pick(names)),
    ];
    for (let i = 0; i < count; i += 1) chance.pick(kinds)();
  }

  /** Makes a storage node useless to a compute node, in any way that lasts. */
  deprive(compute: string, node: string): void {
    const way = this.#core.includes(node) ? 'partition' : this.#chance.pick(['partition', 'hang', 'halt']);
    if (way === 'partition') this.partition(compute, node);
    else if (way === 'hang') this.hangDisk(node);
    else this.halt(node);
  }

  partition(one: string, other: string): void {
    const { links } = this.#cluster;
    const both = [links.between(one, other), links.between(other, one)];
    const cut = this.#chance.some(both, this.#chance.integer(1, 2));
    const put = (sign: number): void =>
      links.change(cut, (link) => {
        link.cuts += sign;
      });
    this.#plan(`drops ${cut.map(({ from, to }) => `${from}>${to}`).join(' ')}`, () => put(1));
    if (this.#core.includes(one) && this.#core.includes(other)) this.#atHealing(() => put(-1));
  }

  hangDisk(node: string): void {
    this.#plan(`hangs the disk of ${node}`, () => {
      const { disk } = this.#cluster.node(node);
      disk.hungSinceMs = Math.min(disk.hungSinceMs, this.#cluster.world.nowMs);
      disk.stalledUntilMs = this.#core.includes(node) ? this.#healsAtMs : FOR_EVER_MS;
    });
  }

  /** Freezes a process, or kills one outside the core. */
  halt(name: string): void {
    const machine = this.#cluster.node(name) ?? this.#cluster.compute(name);
    const isInCore = this.#core.includes(name);
    if (!isInCore && this.#chance.chance(0.5)) this.#plan(`kills ${name}`, () => machine.kill());
    else this.#plan(`freezes ${name}`, () => machine.process.stop(false));
    if (isInCore) this.#atHealing(() => machine.process.goOn());
  }

  #plan(what: string, strike: () => void): void {
    const { world } = this.#cluster;
    world.after(this.#chance.next() * (this.#healsAtMs - world.nowMs), null, 'fault', () => {
      world.note('fault', () => what);
      strike();
    });
  }

  #atHealing(undo: () => void): void {
    const { world } = this.#cluster;
    world.after(this.#healsAtMs - world.nowMs, null, 'fault-over', undo);
  }
}

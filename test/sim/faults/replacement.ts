/**
 * An operator replaces storage nodes that only seem dead, so that two living processes have one id. The network splits
 * such that each side has four ids, and is then repaired. The old machines stay on throughout.
 */
import { incarnationCounter } from '../../../src/log/incarnation.ts';
import type { Scenario, SimCluster } from '../cluster/cluster.ts';
import { primaryAmong, type SimComputeNode } from '../cluster/compute-node.ts';
import type { Link } from '../world/links.ts';
import type { Chance } from '../world/random.ts';

/** Whether the network splits before the new machines start, or after they have recovered. */
export type Split = 'before' | 'after';

const SPLIT_MS = 9_000;
const RECOVERY_LIMIT_MS = 40_000;

export function replacementScenario(split: Split): Partial<Scenario> {
  return {
    replacement: split,
    storageNodes: 6,
    spareNodes: 0,
    computeNodes: 2,
    volumes: 1,
    workload: { clients: 5, pauseMs: 600, writes: 0.7 },
  };
}

/** Every twentieth seed begins with a replacement. */
export function drawReplacement(seed: number, chance: Chance): Partial<Scenario> {
  return seed % 20 === 13 ? replacementScenario(chance.pick(['before', 'after'])) : {};
}

export function playReplacement(cluster: SimCluster, split: Split): void {
  const { world, links, computes } = cluster;
  const chance = world.chance('replacement');
  const pass = (ms: number): void => void world.run(world.nowMs + ms);
  const awaitThat = (what: string, holds: () => boolean): void => {
    if (!world.run(world.nowMs + RECOVERY_LIMIT_MS, holds)) world.violate('liveness', `never true: ${what}`);
  };
  const cuts: Link[] = [];
  type Machine = { readonly process: { readonly name: string } };
  const separate = (some: readonly Machine[], others: readonly Machine[]): void => {
    const between = some.flatMap(({ process: a }) =>
      others.flatMap(({ process: b }) => [links.between(a.name, b.name), links.between(b.name, a.name)]),
    );
    cuts.push(...between);
    links.change(between, (link) => link.cuts++);
  };

  const nodes = chance.some(cluster.nodes, 6);
  const olds = nodes.splice(0, chance.pick([1, 2, 2, 2]));
  const news = olds.map((old) => old.twin());
  pass(chance.between(2_000, 3_000));
  const volume = cluster.workloads[0]?.name;
  const primary = (volume && primaryAmong(computes, volume)) || computes[0];
  const other = computes.find((compute) => compute !== primary);
  const [atOld, atNew] = (split === 'after' ? [primary, other] : [other, primary]) as [
    SimComputeNode,
    SimComputeNode,
  ];
  const oldSide = [atOld, ...olds, ...nodes.slice(2)];
  const newSide = [atNew, ...news, ...nodes.slice(0, 2)];

  world.note('fault', () => `replaces ${olds.map(({ nodeId }) => nodeId)}, with a split ${split} that`);
  if (split === 'before') separate(oldSide, newSide);
  else separate(olds, [atNew, ...nodes, ...news]);
  for (const node of news)
    cluster.moveAddress(node, oldSide.slice(0, split === 'before' ? undefined : 1 + olds.length));
  for (const node of news) node.start();
  const areIntact = (): boolean => news.every(({ core }) => core?.isIntact === true);
  if (split === 'after') {
    awaitThat('the new machines have recovered', areIntact);
    for (const old of olds) old.isReplaced = true;
    pass(chance.pick([0, 50, 1_000]));
    separate(oldSide, newSide);
  }
  pass(SPLIT_MS);

  world.note('fault', () => 'the old machines return');
  for (const node of news) cluster.moveAddress(node, []);
  links.change(cuts, (link) => link.cuts--);
  const haveStopped = (): boolean =>
    olds.every(({ core }) => incarnationCounter(core?.incarnation ?? '') === 0);
  awaitThat('the old machines have stopped, and the new ones vote', () => haveStopped() && areIntact());
  // A process manager starts the old machines again.
  if (world.run(world.nowMs + 4_000, () => !haveStopped() || !areIntact()))
    world.violate('liveness', 'two processes take an id from each other');
  for (const old of olds) old.kill();
}

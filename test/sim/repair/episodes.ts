/**
 * What may happen to a cluster that heals itself. Each episode begins with six copies of everything, and never takes more
 * than two of them away.
 */
import type { NodeOperations, OperationProgress } from '../../../compute-node/operations/nodes.ts';
import { isOutOfService } from '../../../src/register/node-states.ts';
import type { SimStorageNode } from '../cluster/storage-node.ts';
import type { Site } from './site.ts';

export const REPAIR_AFTER_MS = 2_000;
/** A healer that ignored a rule would have declared a node lost after this time, even a silent one. */
const TEMPTING_MS = 3.5 * REPAIR_AFTER_MS;

export const EPISODES = {
  async death(site: Site): Promise<void> {
    await bury(site, victims(site, 1));
  },

  async 'two deaths'(site: Site): Promise<void> {
    await bury(site, victims(site, 2));
  },

  async 'death of the newcomer'(site: Site): Promise<void> {
    const [victim] = victims(site, 1) as [SimStorageNode];
    const newcomer = await site.addSpare(victim.az);
    site.destroy(victim);
    await midRepair(site);
    site.destroy(newcomer);
    await site.addSpare(victim.az);
  },

  /** The node returns during its repair or afterwards, and may die again. */
  async return(site: Site): Promise<void> {
    const { chance, placements } = site;
    const [victim] = victims(site, 1) as [SimStorageNode];
    await site.addSpare(victim.az);
    placements.shunned.add(victim.nodeId);
    for (let flaps = chance.pick([1, 1, 2]); flaps > 0; flaps -= 1) {
      site.destroy(victim);
      await site.untilLost(victim);
      await (chance.chance(0.3) ? site.untilHealed() : site.pause(chance.next() * 600));
      site.revive(victim);
      await site.untilLost(victim, false);
    }
    await site.untilHealed();
    placements.shunned.delete(victim.nodeId);
  },

  /** A node is out of reach for compute nodes, and for a minority of the storage nodes. */
  async partition(site: Site): Promise<void> {
    const { chance, cluster } = site;
    const [node] = victims(site, 1) as [SimStorageNode];
    const peers = inService(site).filter((other) => other !== node);
    const repair = site.separate(
      [node],
      [...chance.some(cluster.computes, chance.pick([1, 1, 3])), ...chance.some(peers, chance.below(3))],
    );
    site.note(`cuts some links of ${node.nodeId}`);
    await withoutExcuse(site, [node], () => site.pause(TEMPTING_MS));
    repair();
  },

  async 'zone outage'(site: Site): Promise<void> {
    const { az } = site.chance.pick(site.living);
    const zone = site.living.filter((node) => node.az === az);
    site.note(`${az} is down`);
    await withoutExcuse(site, zone, async () => {
      for (const node of zone) node.cutPower();
      await site.pause(TEMPTING_MS);
      for (const node of zone) {
        node.start();
        await site.pause((site.chance.next() * REPAIR_AFTER_MS) / 2 / zone.length);
      }
    });
  },

  async 'rolling restart'(site: Site): Promise<void> {
    const { living } = site;
    await withoutExcuse(site, living, async () => {
      for (const node of living) {
        node.kill();
        await site.pause((site.chance.next() * REPAIR_AFTER_MS) / 3);
        node.start();
        await site.until(() => (node.core?.isReady ? null : `${node.nodeId} does not start`));
      }
    });
  },

  /** Everything starts again at once, each process with the list that it had. */
  async 'power cut'(site: Site): Promise<void> {
    const { living, cluster } = site;
    site.note('cuts all power');
    for (const node of living) node.cutPower();
    for (const node of living) node.start();
    await Promise.all(cluster.computes.map((compute) => site.restartCompute(compute, 10)));
  },

  /** An empty disk has only its configuration, so the operator lists a node that lives. */
  async 'lost disk'(site: Site): Promise<void> {
    const node = site.chance.pick(inService(site));
    site.note(`${node.nodeId} loses its disk`);
    const listed = new Set([
      ...(node.listed ?? []),
      site.chance.pick(victims(site, 6).filter((other) => other !== node)).config,
    ]);
    node.listed = [...listed];
    node.replaceDisks(null);
    node.start();
    await site.pause(1_000);
  },

  /** An operator empties a living or a dead node, and removes it. */
  async retirement(site: Site): Promise<void> {
    const { chance } = site;
    const [node] = victims(site, 1) as [SimStorageNode];
    const { nodeId } = node;
    const taker = await site.addSpare(node.az);
    site.placements.excused.add(nodeId);
    if (chance.chance(0.4)) site.destroy(node);
    const empty = (operations: NodeOperations): AsyncGenerator<OperationProgress> =>
      chance.chance(0.5)
        ? operations.drain(nodeId, () => false)
        : operations.replace(nodeId, taker.nodeId, () => false);
    const disturbing = disturb(site, true);
    await site.command(`retiring ${nodeId}`, async ({ operations }) => {
      if (site.placements.value.removed?.some((one) => one.nodeId === nodeId)) return;
      for await (const _ of empty(operations));
      await operations.remove(nodeId);
    });
    await disturbing;
    if (!site.dead.has(node)) site.destroy(node);
  },
} as const;

export type EpisodeName = keyof typeof EPISODES;

/** Destroys the nodes. Their zones have spares already, or get them later. */
async function bury(site: Site, nodes: readonly SimStorageNode[]): Promise<void> {
  const { chance } = site;
  const early = nodes.filter(() => chance.chance(0.6));
  for (const { az } of early) await site.addSpare(az);
  for (const node of nodes) {
    site.destroy(node);
    await site.pause(chance.pick([0, 0, 300, REPAIR_AFTER_MS]));
  }
  const disturbing = disturb(site, false, nodes.length === 1);
  for (const { az } of nodes.filter((node) => !early.includes(node))) {
    await site.pause(chance.next() * 2 * REPAIR_AFTER_MS);
    await site.addSpare(az);
  }
  await disturbing;
}

/** May kill a compute node or restart a storage node once copies have begun to move. */
async function disturb(site: Site, isDrain: boolean, mayRestart = !isDrain): Promise<void> {
  const { chance, cluster } = site;
  const way = chance.pick(['none', 'none', 'compute', 'compute', mayRestart ? 'storage' : 'none']);
  if (way === 'none') return;
  await midRepair(site);
  if (way === 'compute') return site.restartCompute(chance.pick(cluster.computes), chance.between(10, 1_500));
  const node = chance.pick(site.living.slice(-3));
  node.cutPower();
  await site.pause(chance.between(10, 500));
  node.start();
}

async function midRepair(site: Site): Promise<void> {
  const { placements, chance } = site;
  const { moves } = placements;
  await site.until(
    () => (placements.moves > moves || placements.whatLacksCopies() === null ? null : 'nothing moves'),
    10,
  );
  await site.pause(chance.pick([0, 10, 100, 800]) * chance.next());
}

async function withoutExcuse(
  { placements }: Site,
  nodes: readonly SimStorageNode[],
  act: () => Promise<void>,
): Promise<void> {
  const excused = nodes.filter(({ nodeId }) => placements.excused.delete(nodeId));
  await act();
  for (const { nodeId } of excused) placements.excused.add(nodeId);
}

/** Returns nodes with a seat, the first nodes before later ones. */
function victims(site: Site, count: number): SimStorageNode[] {
  const seated = site.living.filter(({ nodeId }) => site.placements.seats.includes(nodeId));
  const first = site.cluster.nodes.slice(0, site.cluster.scenario.storageNodes);
  const isLater = (node: SimStorageNode): number => Number(!first.includes(node));
  return site.chance
    .some(seated, seated.length)
    .sort((a, b) => isLater(a) - isLater(b))
    .slice(0, count);
}

function inService({ living, placements }: Site): SimStorageNode[] {
  return living.filter(({ nodeId }) => !isOutOfService(placements.value, nodeId));
}

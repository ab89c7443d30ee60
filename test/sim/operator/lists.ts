/** The operator changes addresses as docs/operation/storage-nodes.md says, and starts processes with short or stale lists. */
import type { SimComputeNode } from '../cluster/compute-node.ts';
import type { SimStorageNode } from '../cluster/storage-node.ts';
import { configsOf, namesOf, type Operator, RETURN_MS } from './operator.ts';

export async function changeAddress(operator: Operator, node: SimStorageNode): Promise<void> {
  const { cluster, chance, network } = operator;
  await operator.switchOff([node], 'stop');
  node.config = { ...node.config, address: `${node.config.address}0` };
  operator.note(`${node.nodeId} moves to ${node.config.address}`);
  network.plugIn(node);
  node.listed = configsOf(operator.living);
  node.hasJoined = false;
  node.start();
  if (chance.chance(0.7))
    await operator.command(`recording ${node.config.address}`, ({ operations }) =>
      operations.add(node.config),
    );
  else await operator.rejoin(chance.pick(cluster.computes), node.listed);
  await operator.pause(3_000);
  await operator.untilHealed();
}

export async function changeAddresses(operator: Operator): Promise<void> {
  const { cluster, chance } = operator;
  const moving = operator.seated(operator.choose('movedNodes', [1, 2, 3, 3, 6]));
  const isCorrected = operator.choose('correctsLists', [false, true]);
  for (const node of moving) await changeAddress(operator, node);
  if (isCorrected) operator.updateLists();
  const stayed = operator.seated().filter((node) => !moving.includes(node));
  // A stale list must still lead to running nodes.
  if (isCorrected || stayed.length >= 3) {
    const [node] = operator.seated(1) as [SimStorageNode];
    await operator.switchOff([node], 'kill');
    node.start();
    await operator.untilHealed();
  }
  await operator.rejoin(chance.pick(cluster.computes), configsOf(operator.seated(chance.integer(1, 2))));
  const others = [...stayed, ...moving].slice(0, 2);
  await operator.expectWritesWithout(others, `after ${namesOf(moving)} got new addresses`);
  operator.updateLists();
}

/** One node is down. Another restarts with a short list, and must vote again, so that a third may fail. */
export async function shortenLists(operator: Operator): Promise<void> {
  const { cluster, chance } = operator;
  const [down, node, third, ...running] = operator.seated() as [
    SimStorageNode,
    SimStorageNode,
    SimStorageNode,
  ];
  const outdated = operator.choose('listsRetired', [false, true]) ? [...operator.dead] : [];
  const known = chance.some([third, ...running], operator.choose('listedPeers', [1, 2, 2, 3]));
  await operator.switchOff([down], 'kill');
  await operator.switchOff([node], chance.pick(['stop', 'power cut']));
  node.listed = configsOf([...outdated, node, ...known]);
  node.start();
  const what = `${node.nodeId}, which lists ${namesOf([...outdated, ...known])}, does not vote`;
  await operator.within(RETURN_MS, 'outage', what, () =>
    operator.until(() => (node.core?.isIntact ? null : what)),
  );
  const compute = chance.pick(cluster.computes) as SimComputeNode;
  await operator.rejoin(compute, configsOf([...outdated, down, chance.pick(known)]));
  await operator.expectWritesWithout([third], `and without ${down.nodeId}`);
  down.start();
  operator.updateLists();
}

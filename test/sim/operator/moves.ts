/** The operator drains, replaces and removes nodes: several at once, during an outage, or with a newcomer that dies. */
import type { SimStorageNode } from '../cluster/storage-node.ts';
import { COPYING } from './network.ts';
import type { Operator } from './operator.ts';

const ZONES = ['az1', 'az2', 'az3'];

export async function replaceNode(operator: Operator): Promise<void> {
  const [node] = operator.seated(1) as [SimStorageNode];
  await operator.retire(node, await operator.addSpare(node.az));
  operator.updateLists();
}

export async function retireSeveral(operator: Operator): Promise<void> {
  const { chance } = operator;
  const nodes = operator.seated(operator.choose('retiredNodes', [2, 3, 3, 4]));
  const takers: SimStorageNode[] = [];
  for (const { az } of nodes) takers.push(await operator.addSpare(az));
  if (operator.choose('oneIsDead', [false, false, true])) operator.destroy(chance.pick(nodes));
  await Promise.all(
    nodes.map(async (node, at) => {
      await operator.pause(chance.pick([0, 0, 1_000]) * chance.next());
      await operator.retire(node, chance.chance(0.5) ? null : (takers[at] as SimStorageNode));
    }),
  );
  operator.updateLists();
}

/** Two nodes stop while a newcomer copies. */
export async function stopDuringMove(operator: Operator): Promise<void> {
  const { chance, network } = operator;
  const { node, newcomer, retiring } = await beginSlowMove(operator);
  const others = operator.seated().filter((other) => other !== node && other !== newcomer);
  const az = chance.pick(ZONES.filter((zone) => zone !== node.az));
  const absent = {
    'another zone': others.filter((other) => other.az === az),
    'any two': chance.some([node, newcomer, ...others], 2),
  }[operator.choose('absent', ['another zone', 'another zone', 'any two'])];
  await operator.expectWritesWithout(absent, `while ${newcomer.nodeId} copies from ${node.nodeId}`);
  network.slowCalls.delete(newcomer.process);
  await retiring;
  operator.updateLists();
}

/** The newcomer dies for good before it has its copy. The operator interrupts the command, and retires the newcomer. */
export async function loseNewcomer(operator: Operator): Promise<void> {
  let isInterrupted = false;
  const { node, newcomer } = await beginSlowMove(operator, async (leaving, taker) => {
    const { operations } = await operator.command('finding a compute node', async (parts) => parts);
    try {
      for await (const _ of operations.replace(leaving.nodeId, taker.nodeId, () => isInterrupted));
    } catch (error) {
      operator.note(`the replacement ends: ${error}`);
    }
  });
  operator.destroy(newcomer);
  isInterrupted = true;
  if (operator.choose('hasOtherSpare', [false, true])) await operator.addSpare(node.az);
  else await operator.command('cancelling', ({ operations }) => operations.revert(node.nodeId));
  await operator.retire(newcomer, null);
  await operator.command('returning the old node to service', ({ operations }) =>
    operations.add(node.config),
  );
  operator.updateLists();
}

interface SlowMove {
  readonly node: SimStorageNode;
  readonly newcomer: SimStorageNode;
  readonly retiring: Promise<void>;
}

/** Returns once the newcomer has begun a copy that lasts until its calls are no longer slow. */
async function beginSlowMove(
  operator: Operator,
  retire = (node: SimStorageNode, taker: SimStorageNode): Promise<void> =>
    operator.retire(node, operator.chance.pick([null, taker])),
): Promise<SlowMove> {
  const { network, chance } = operator;
  const [node] = operator.seated(1) as [SimStorageNode];
  const newcomer = await operator.addSpare(node.az);
  await operator.untilHealed();
  const slow = operator.choose('slowCopy', ['segments', 'segments', 'metadata']);
  const before = network.slowedCalls;
  network.slowCalls.set(newcomer.process, COPYING[slow]);
  const retiring = retire(node, newcomer);
  retiring.catch((error: unknown) => operator.cluster.world.fail('retiring a node', error));
  await operator.until(() => (network.slowedCalls > before ? null : `${newcomer.nodeId} copies no ${slow}`));
  await operator.pause(chance.between(0, 1_000));
  return { node, newcomer, retiring };
}

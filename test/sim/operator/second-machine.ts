/**
 * A machine only seems dead, and the operator starts an empty one with its id, at its address or at a new one. The old machine
 * then returns, and a process manager restarts it whenever it stops.
 *
 * Invariant: the new machine keeps the id, and the old one gets no vote.
 */
import type { SimStorageNode } from '../cluster/storage-node.ts';
import { type Operator, OUTAGE_MS } from './operator.ts';

const RETURNED_MS = 6_000;

export async function startSecondMachine(operator: Operator): Promise<void> {
  const { cluster, chance, network } = operator;
  const [old] = operator.seated(1) as [SimStorageNode];
  const node = old.twin();
  const reconnect = operator.separate([old], [...cluster.nodes, ...cluster.computes, node]);
  const hasNewAddress = operator.choose('secondAddress', ['same', 'new']) === 'new';
  node.config = hasNewAddress ? { ...old.config, address: `${old.config.address}0` } : old.config;
  [node.onExit, old.onExit] = [old.onExit, () => {}];
  await operator.pause(chance.between(0, 3_000));
  operator.note(`starts a second ${old.nodeId} at ${node.config.address}`);
  network.plugIn(node);
  cluster.moveAddress(node, []);
  operator.updateLists();
  node.start();
  await operator.command(`recording ${node.config.address}`, ({ operations }) => operations.add(node.config));
  await operator.untilHealed();
  old.isReplaced = true;
  if (operator.choose('oldMachineRestarts', [false, true])) {
    old.cutPower();
    old.start();
  }
  operator.note(`the first ${old.nodeId} returns`);
  reconnect();
  await operator.pause(RETURNED_MS);
  const others = operator.seated().filter((other) => other !== node);
  await operator.expectWritesWithout(others.slice(0, 2), `while ${old.nodeId} runs twice`);
  await operator.expectWrites(OUTAGE_MS, `while ${old.nodeId} runs twice`);
  if (node.core?.isIntact !== true)
    cluster.world.violate('exit', `the first ${old.nodeId} has taken its id back`);
  old.kill();
}

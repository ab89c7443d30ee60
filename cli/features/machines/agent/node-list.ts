/** Keeps the roster in line with the cluster's list of storage nodes, which only `node add` and `node remove` change. */
import type { AdminClient } from '../../../../client/remote/admin.ts';
import { formatNodeList } from '../../../../src/register/node-list.ts';
import type { MachineStore } from './machine-store.ts';
import { hasReached, isListed, machinesOf, type Roster, storageNodesOf, ZONES } from '../roster.ts';

/** Adds the storage nodes of a spare, or records the address of a replacement's, once. */
export async function enlist(store: MachineStore, admin: AdminClient): Promise<void> {
  const { self } = store;
  if (hasReached(self, 'added')) return;
  for (const node of storageNodesOf(self)) await admin.addNode(formatNodeList([node]));
  await store.merge({ roster: [{ ...self, stage: 'added' }] });
}

/** Returns the machines whose storage nodes an operator has removed. */
export async function retiredMachines(store: MachineStore, admin: AdminClient): Promise<Roster> {
  // The list must be newer than the stages that it is compared with.
  const added = machinesOf(store.cluster.roster).filter(({ stage }) => stage === 'added');
  // Only a zone with a spare can give up a machine.
  if (added.length <= ZONES) return [];
  const listed = new Set((await admin.nodes()).map(({ nodeId }) => nodeId));
  return added.filter((machine) => !storageNodesOf(machine).some(({ nodeId }) => listed.has(nodeId)));
}

/** Takes those of the machines off the roster whose ids are not among the `running` ones. */
export async function lockOut(
  retired: Roster,
  running: readonly string[],
  store: MachineStore,
  admin: AdminClient,
): Promise<void> {
  for (const machine of retired.filter(({ id }) => !running.includes(id))) {
    await admin.call('DELETE /-/compute-nodes/NAME', { names: [machine.name] });
    await store.merge({ roster: [{ ...machine, stage: 'removed' }] });
  }
}

/** Takes the spares off the roster that never finished their `join`, and are not `running`. They must get no new keys. */
export function lockOutAbandoned(running: readonly string[], store: MachineStore): Promise<void> {
  const { roster } = store.cluster;
  const abandoned = store.others.filter((one) => !isListed(roster, one) && !running.includes(one.id));
  return store.merge({ roster: abandoned.map((one) => ({ ...one, stage: 'removed' })) });
}

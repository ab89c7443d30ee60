/**
 * The machines of a cluster. The roster says which processes each machine runs and whose certificates are trusted. Which
 * storage nodes keep data is still decided by the cluster's own metadata.
 *
 * Invariants
 * 1. A roster only grows, and a stage only advances. So machines may merge their rosters in any order, and agree.
 * 2. Of the admissions with one name, only the latest is a machine. The others have been replaced, and are not trusted.
 * 3. A replacement has the ids of its predecessor's nodes, which then recover as after a lost disk.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { formatHostPort } from '../../../src/register/node-list.ts';
import type { ClusterNode } from '../../../src/register/values.ts';

export const ZONES = 3;
/** A machine has consecutive ports: for clients, for its agent, and for its two storage nodes. */
export const PORTS = 4;
export const DEFAULT_PORT = 8080;

/**
 * `admitted`: it may never have received the response. `started`: it has its directory. `added`: the cluster's metadata
 * lists its storage nodes. `removed`: an operator has taken those off the list.
 */
const STAGES = ['admitted', 'started', 'added', 'removed'] as const;
export type Stage = (typeof STAGES)[number];

export interface Address {
  readonly host: string;
  /** The first of the machine's ports. */
  readonly port: number;
}

export interface Admission extends Address {
  /** The pin of `authority`. */
  readonly id: string;
  /** The certificate of the machine's own CA, whose key never leaves it. */
  readonly authority: string;
  /** A zone's first machine is named after the zone. */
  readonly name: string;
  readonly zone: string;
  /** Counts the admissions with this name. */
  readonly generation: number;
  /** The id of its invitation, or null for the machine that ran `init`. */
  readonly invitation: string | null;
  readonly stage: Stage;
}

export type Roster = readonly Admission[];

export function mergeRosters(ours: Roster, theirs: Roster): Roster {
  const byId = new Map<string, Admission>();
  for (const admission of [...ours, ...theirs]) {
    const known = byId.get(admission.id);
    if (known === undefined || !hasReached(known, admission.stage)) byId.set(admission.id, admission);
  }
  return [...byId.values()].sort(
    (a, b) => compare(a.name, b.name) || a.generation - b.generation || compare(a.id, b.id),
  );
}

export function hasReached(admission: Admission, stage: Stage): boolean {
  return STAGES.indexOf(admission.stage) >= STAGES.indexOf(stage);
}

/** Returns the admissions that are neither replaced nor removed. A merged roster has the latest of a name last. */
export function machinesOf(roster: Roster): Roster {
  const latest = new Map(roster.map((admission) => [admission.name, admission]));
  return [...latest.values()].filter(({ stage }) => stage !== 'removed');
}

export function isMachine(roster: Roster, id: string): boolean {
  return machinesOf(roster).some((machine) => machine.id === id);
}

/** Returns the error that stops a machine which is one no longer. */
export function formerMachineError(stage: Stage): TidemarkError {
  const fate = stage === 'removed' ? 'removed from its cluster' : 'replaced by another';
  return new TidemarkError('DEPOSED', `this machine has been ${fate}`, {
    nextStep:
      'The cluster no longer needs its directory. To use the machine again, delete that and run `tidemark join`.',
  });
}

export function zonesOf(roster: Roster): readonly string[] {
  return [...new Set(roster.map(({ zone }) => zone))];
}

/** Returns how many zones have never had a running machine. No node starts until that is none. */
export function missingMachines(roster: Roster): number {
  return ZONES - zonesOf(roster.filter((admission) => hasReached(admission, 'started'))).length;
}

export function waitingText(missing: number): string {
  return `it waits for ${missing === 1 ? 'one more machine' : 'two more machines'} to join`;
}

export function storageNodesOf({ name, zone, host, port }: Admission): readonly ClusterNode[] {
  return ['a', 'b'].map((letter, i) => ({
    nodeId: `${name}-${letter}` as NodeId,
    az: zone,
    address: formatHostPort({ host, port: port + 2 + i }),
  }));
}

/** Returns false for a spare whose storage nodes the cluster has never had on its list. */
export function isListed(roster: Roster, { name, zone }: Admission): boolean {
  return (
    name === zone || roster.some((admission) => admission.name === name && hasReached(admission, 'added'))
  );
}

/** Returns the storage nodes that a compute node may list. It would refuse a spare that has not been added yet. */
export function knownStorageNodes(roster: Roster): readonly ClusterNode[] {
  return machinesOf(roster)
    .filter((machine) => isListed(roster, machine))
    .flatMap(storageNodesOf);
}

export function portsOf({ port }: Address): readonly number[] {
  return Array.from({ length: PORTS }, (_, i) => port + i);
}

export function clientUrlOf(address: Address): string {
  return `https://${formatHostPort(address)}`;
}

export function agentAddressOf({ host, port }: Address): Address {
  return { host, port: port + 1 };
}

export function agentUrlOf(address: Address): string {
  return clientUrlOf(agentAddressOf(address));
}

/** Every machine must sort alike, whatever its locale. */
export function compare(a: string, b: string): number {
  return Number(a > b) - Number(a < b);
}

/**
 * Decides which name and zone a new machine gets.
 *
 * Invariants
 * 1. The first three machines are in three zones, and no later one adds a zone.
 * 2. A machine is replaced only if none of the others reaches it, and the inviter reaches every machine of the other zones.
 *    So the two sides of a split network cannot both replace machines, which would make each side a cluster.
 * 3. At most one storage node of the other zones may be without its vote. So three intact copies remain for the newcomer
 *    to recover from, and the disk that is locked out is not needed.
 */
import { badRequest, TidemarkError } from '../../../../src/base/errors.ts';
import { formatHostPort } from '../../../../src/register/node-list.ts';
import {
  type Address,
  type Admission,
  hasReached,
  isListed,
  machinesOf,
  PORTS,
  type Roster,
  ZONES,
  zonesOf,
} from '../roster.ts';

const IF_LOST =
  'If two disks are lost, keep the third: `tidemark salvage` reads it, and `tidemark init --recover` creates a new cluster from the backup.';

export interface Wish extends Address {
  readonly zone?: string | undefined;
  /** The name or the zone of the machine that the new one replaces. */
  readonly replace?: string | undefined;
}

export interface Place {
  readonly name: string;
  readonly zone: string;
}

/** Who responds, by the ids of the machines. */
export interface Sightings {
  /** The inviter, and those that it reaches. */
  readonly reached: ReadonlySet<string>;
  /** Those that any of them reaches. */
  readonly alive: ReadonlySet<string>;
  /** For each that is reached, why storage nodes of it do not vote. */
  readonly storageProblems: ReadonlyMap<string, readonly string[]>;
}

/** Returns the admission of an earlier attempt at this address, which was interrupted before it had its directory. */
export function interruptedAttempt(roster: Roster, { host, port }: Address): Admission | undefined {
  return machinesOf(roster).find((one) => one.stage === 'admitted' && one.host === host && one.port === port);
}

/** Throws BAD_REQUEST, IN_USE or NO_QUORUM. */
export function placeOf(roster: Roster, wish: Wish, sightings: Sightings): Place {
  const machines = machinesOf(roster);
  const earlier = interruptedAttempt(roster, wish);
  const replaced = wish.replace === undefined ? earlier : named(machines, wish.replace);
  requireFreeAddress(machines, wish, replaced);
  if (replaced === undefined) return newPlace(roster, wish.zone);
  if (wish.zone !== undefined && wish.zone !== replaced.zone) {
    throw badRequest(`this machine takes the place of ${replaced.name}, which is in ${replaced.zone}`, {
      nextStep: 'Omit --zone.',
    });
  }
  if (replaced !== earlier) requireReplaceable(roster, replaced, sightings);
  return { name: replaced.name, zone: replaced.zone };
}

function named(machines: Roster, name: string): Admission {
  const inZone = machines.filter(({ zone }) => zone === name);
  const found = machines.find((one) => one.name === name) ?? (inZone.length === 1 ? inZone[0] : undefined);
  if (found !== undefined) return found;
  throw badRequest(`the cluster has no machine named ${name}`, {
    nextStep: `Give --replace one of ${machines.map((one) => one.name).join(', ')}.`,
  });
}

function requireFreeAddress(machines: Roster, { host, port }: Address, replaced?: Admission): void {
  const holder = machines.find((one) => one.host === host && Math.abs(one.port - port) < PORTS);
  if (holder === undefined || holder === replaced) return;
  throw new TidemarkError(
    'IN_USE',
    `${formatHostPort(holder)} is the address of the machine ${holder.name}`,
    {
      nextStep: `If its disk is lost, add --replace ${holder.name}. If the disk is only not mounted, mount it and run \`tidemark serve\`.`,
    },
  );
}

function requireReplaceable(
  roster: Roster,
  replaced: Admission,
  { reached, alive, storageProblems }: Sightings,
): void {
  if (alive.has(replaced.id)) {
    throw new TidemarkError('IN_USE', `${replaced.name} is alive at ${formatHostPort(replaced)}`, {
      nextStep: 'Only a machine that is gone can be replaced. Check the name, or stop that machine first.',
    });
  }
  const others = machinesOf(roster).filter((one) => one.zone !== replaced.zone && isListed(roster, one));
  const silent = others.find(({ id }) => !reached.has(id));
  if (silent !== undefined) {
    throw new TidemarkError(
      'NO_QUORUM',
      `${replaced.name} cannot be replaced while ${silent.name} is down too`,
      {
        nextStep: `Bring one of them back, or remove the storage nodes of a spare that is gone. ${IF_LOST}`,
      },
    );
  }
  // The nodes of a new cluster have no data yet, and no vote.
  const hasRun = roster.some((admission) => hasReached(admission, 'added'));
  const problems = others.flatMap(({ id }) => storageProblems.get(id) ?? []);
  if (!hasRun || problems.length <= 1) return;
  throw new TidemarkError(
    'NO_QUORUM',
    `the cluster may still need the disk of ${replaced.name}: ${problems.join('; ')}`,
    {
      nextStep: `Wait until those nodes vote, or bring ${replaced.name} back. ${IF_LOST}`,
    },
  );
}

function newPlace(roster: Roster, wanted: string | undefined): Place {
  const zones = zonesOf(roster);
  if (zones.length < ZONES) {
    const zone = wanted ?? firstFree((n) => `az${n}`, 1, zones);
    if (!zones.includes(zone)) return { name: zone, zone };
    throw new TidemarkError('IN_USE', `the zone ${zone} is taken, and the cluster still lacks a zone`, {
      nextStep: `Choose another --zone, or omit it. If the machine of ${zone} is gone, use --replace ${zone}.`,
    });
  }
  if (wanted === undefined || !zones.includes(wanted)) {
    throw badRequest(`the cluster has its three zones: ${zones.join(', ')}`, {
      nextStep:
        'Add --replace with the name of a machine that is gone, or --zone with the zone in which this one is a spare.',
    });
  }
  const names = roster.map(({ name }) => name);
  return { name: firstFree((n) => `${wanted}-${n}`, 2, names), zone: wanted };
}

function firstFree(nameOf: (n: number) => string, from: number, taken: readonly string[]): string {
  let n = from;
  while (taken.includes(nameOf(n))) n += 1;
  return nameOf(n);
}

/**
 * Decides which name and zone a new machine gets.
 *
 * Invariants
 * 1. The first three machines are in three zones, and no later one adds a zone.
 * 2. A machine is replaced only if none of the others reaches it, and the inviter reaches both other zones. If machines of
 *    those are missing too, it must reach most machines. So the two sides of a split network cannot both replace machines, which would make each side a cluster.
 */
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import { formatHostPort } from '../../../src/register/node-list.ts';
import { type Address, type Admission, machinesOf, PORTS, type Roster, ZONES, zonesOf } from '../roster.ts';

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
  if (replaced !== earlier) requireGone(machines, replaced, sightings);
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

function requireGone(machines: Roster, replaced: Admission, { reached, alive }: Sightings): void {
  if (alive.has(replaced.id)) {
    throw new TidemarkError('IN_USE', `${replaced.name} is alive at ${formatHostPort(replaced)}`, {
      nextStep: 'Only a machine that is gone can be replaced. Check the name, or stop that machine first.',
    });
  }
  const responding = zonesOf(machines.filter(({ id }) => reached.has(id)));
  const silent = zonesOf(machines).find((zone) => zone !== replaced.zone && !responding.includes(zone));
  // With spares, the unreached machines could be the other side of a split, and have two zones as well.
  const unreached = machines.filter(({ id }) => !reached.has(id));
  const rival = unreached.find(({ zone }) => zone !== replaced.zone);
  const missing = silent ?? (2 * unreached.length >= machines.length ? rival?.name : undefined);
  if (missing === undefined) return;
  throw new TidemarkError('NO_QUORUM', `${replaced.name} cannot be replaced while ${missing} is down too`, {
    nextStep:
      'Bring one of them back. If both disks are lost, recover on new machines with `tidemark init --recover KIT`.',
  });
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

/** Checks that a client has the role that a request requires (src/access/needs.ts). */
import { covers, EVERY_VOLUME, type Role, roleAt } from '../../../src/access/roles.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { noRole, SessionError } from '../../session/errors.ts';
import type { AccessClient } from './caller.ts';

type Grants = Pick<AccessClient, 'grants' | 'binding'>;

/** Throws FORBIDDEN unless the client has the role on `volume`, which is NAME or NAME@WHEN. */
export function requireVolume(client: Grants, needed: Role, volume: string): void {
  const { name, pointInTime } = splitPointInTime(volume);
  const has = roleAt(client.grants, name);
  if (!covers(has, needed)) throw noRole(needed, name, has);
  if (pointInTime !== null) requireHistory(client);
}

/** Throws FORBIDDEN for a bound token that was not created to read the past. */
export function requireHistory({ binding }: Grants): void {
  if (binding === undefined || binding.history === true) return;
  throw new SessionError(
    'FORBIDDEN',
    `the token may read only the present of volume '${binding.name}'`,
    'use a token from `tidemark token create --history`, or one that was requested with "history": true',
  );
}

/** Throws FORBIDDEN unless the client has the role on all volumes. */
export function requireCluster({ grants }: Grants, needed: Role): void {
  const has = roleAt(grants, EVERY_VOLUME);
  if (!covers(has, needed)) throw noRole(needed, EVERY_VOLUME, has);
}

/** A response may name a volume only if this is true. */
export function mayRead({ grants }: Grants, volume: string): boolean {
  return roleAt(grants, volume) !== null;
}

/** Returns true if no request of the client can change anything. A statement may name a volume other than its own. */
export function isReadOnly({ grants }: Grants): boolean {
  return grants.every(({ role }) => role === 'read');
}

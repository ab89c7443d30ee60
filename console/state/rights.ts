/** Decides which actions the page offers, from the token's roles, the volume's mode and the presence of a quorum. */
import { covers, type Role, roleAt } from '../../src/access/roles.ts';
import { hasQuorum, readOnlyReasonOf, volumes } from './cluster.ts';
import { session } from './session.ts';
import { useStore } from './store.ts';

export { EVERY_VOLUME as CLUSTER } from '../../src/access/roles.ts';

interface Rights {
  /** Returns true if the token has the role on that volume, or on `CLUSTER`. */
  has(role: Role, volume: string): boolean;
  /** Like `has`, but also requires a quorum, and for `write` and `schema` a volume that accepts writes. */
  can(role: Role, volume: string): boolean;
  /** Like `can`, but for any volume name. Use it for volumes that do not exist yet. */
  canSomewhere(role: Role): boolean;
}

export function currentRights(): Rights {
  const grants = session.value.kind === 'open' ? session.value.grants : [];
  const has = (role: Role, volume: string): boolean => covers(roleAt(grants, volume), role);
  return {
    has,
    can: (role, volume) =>
      hasQuorum.value &&
      has(role, volume) &&
      ((role !== 'write' && role !== 'schema') || readOnlyReasonOf(volume) === null),
    canSomewhere: (role) => hasQuorum.value && grants.some((grant) => covers(grant.role, role)),
  };
}

export function useRights(): Rights {
  useStore(session);
  useStore(hasQuorum);
  useStore(volumes);
  return currentRights();
}

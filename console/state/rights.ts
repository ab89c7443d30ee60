/** What the page offers: what the token's roles allow, as long as there is a quorum to carry it out. */
import { covers, type Role, roleAt } from '../../src/access/roles.ts';
import { hasQuorum } from './cluster.ts';
import { session } from './session.ts';
import { useStore } from './store.ts';

export { EVERY_VOLUME as CLUSTER } from '../../src/access/roles.ts';

export interface Rights {
  /** The token has the role on that volume, or on `CLUSTER`. */
  has(role: Role, volume: string): boolean;
  /** And there is a quorum. */
  can(role: Role, volume: string): boolean;
  /** The same under any name: for volumes that are yet to be made. */
  canSomewhere(role: Role): boolean;
}

export function currentRights(): Rights {
  const grants = session.value.kind === 'open' ? session.value.grants : [];
  const has = (role: Role, volume: string): boolean => covers(roleAt(grants, volume), role);
  return {
    has,
    can: (role, volume) => hasQuorum.value && has(role, volume),
    canSomewhere: (role) => hasQuorum.value && grants.some((grant) => covers(grant.role, role)),
  };
}

export function useRights(): Rights {
  useStore(session);
  useStore(hasQuorum);
  return currentRights();
}

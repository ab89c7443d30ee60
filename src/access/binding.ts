/** What ties a bound token to one tenant of a name (docs/internals/tenants.md). */
import type { Role } from './roles.ts';

export interface Binding {
  /** The volume's name. */
  readonly name: string;
  readonly identity: string;
  readonly generation: number;
  /** Present if the token may read the volume's past. */
  readonly history?: true;
}

/** A group of Turso's platform API. */
export interface Group {
  readonly organization: string;
  readonly group: string;
}

/** What ties a token to a group, until the group's key is replaced. */
export interface GroupBinding extends Group {
  readonly key: string;
  readonly role: BoundRole;
}

/** A higher role could create the name again, lift restrictions, or issue tokens that outlive a revocation. */
export const BOUND_ROLES = ['read', 'write', 'schema'] as const satisfies readonly Role[];

export type BoundRole = (typeof BOUND_ROLES)[number];

export function isBoundRole(text: unknown): text is BoundRole {
  return BOUND_ROLES.includes(text as BoundRole);
}

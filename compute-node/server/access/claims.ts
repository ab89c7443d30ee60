/**
 * Converts between grants and the token claims that libSQL's server reads:
 *
 *   p   {"ro": {"ns": ["app"]}, "rw": {"ns": […]}}: the volumes per role. It overrides `id` and `a`.
 *   id  one volume; all volumes if absent
 *   a   the role on that volume: "ro" or "rw" (default)
 *
 * libSQL has two roles: `ro` reads, and `rw` also writes and changes the schema. Tidemark adds `write`,
 * `branch` and `admin`, which libSQL's server ignores. Volumes may be patterns. In libSQL, `roa` and `rwa`
 * also allow ATTACH; here they equal `ro` and `rw`. `metrics` on `*` is no grant, and opens only `/metrics`.
 *
 * A bound token has its rights in `tidemark_bound` and an empty `p`, so it grants nothing on a server that cannot
 * check its binding. So has a group's token, in `tidemark_group`.
 */
import {
  EVERY_VOLUME,
  type Grant,
  isVolumePattern,
  METRICS_ROLE,
  type Role,
} from '../../../src/access/roles.ts';
import { type Binding, type BoundRole, type GroupBinding, isBoundRole } from '../../../src/access/binding.ts';
import { VOLUME_NAME_PATTERN } from '../../../src/base/limits.ts';

const ROLE_OF: ReadonlyMap<string, Role> = new Map([
  ['ro', 'read'],
  ['roa', 'read'],
  ['write', 'write'],
  ['rw', 'schema'],
  ['rwa', 'schema'],
  ['branch', 'branch'],
  ['admin', 'admin'],
]);
const SCOPE_OF: Readonly<Record<Role, string>> = {
  read: 'ro',
  write: 'write',
  schema: 'rw',
  branch: 'branch',
  admin: 'admin',
};

type Claims = Readonly<Record<string, unknown>>;

export function claimsOf(grants: readonly Grant[]): {
  readonly p: Readonly<Record<string, { ns: string[] }>>;
} {
  const p: Record<string, { ns: string[] }> = {};
  for (const { volumes, role } of grants) {
    const scope = SCOPE_OF[role];
    p[scope] = { ns: [...new Set([...(p[scope]?.ns ?? []), volumes])] };
  }
  return { p };
}

/** A server that does not know this role finds no rights in it. */
export const METRICS_CLAIMS = { p: { [METRICS_ROLE]: { ns: [EVERY_VOLUME] } } } as const;

export function hasMetricsRole({ p }: Claims): boolean {
  const scope = isObject(p) ? p[METRICS_ROLE] : null;
  return isObject(scope) && Array.isArray(scope.ns) && scope.ns.includes(EVERY_VOLUME);
}

export function boundClaimsOf(binding: Binding, role: BoundRole, history = false): Claims {
  return { p: {}, tidemark_bound: { ...binding, role, ...(history && { history }) } };
}

/** Returns the rights in the claim `tidemark_bound`, or null if it is malformed. */
export function boundRightsOf(
  claim: unknown,
): { readonly binding: Binding; readonly grants: readonly Grant[] } | null {
  if (!isObject(claim)) return null;
  const { name, identity, generation, role, history } = claim;
  if (typeof name !== 'string' || !VOLUME_NAME_PATTERN.test(name) || !isBoundRole(role)) return null;
  if (typeof identity !== 'string' || typeof generation !== 'number') return null;
  const binding: Binding = { name, identity, generation, ...(history === true && { history }) };
  return { binding, grants: [{ volumes: name, role }] };
}

export function groupClaimsOf(binding: GroupBinding): Claims {
  return { ...claimsOf([]), tidemark_group: binding };
}

/** Returns the binding in the claim `tidemark_group`, if it has one. */
export function groupBindingOf(claim: unknown): GroupBinding | undefined {
  const { organization, group, key, role } = isObject(claim) ? claim : ({} as Claims);
  if (typeof organization !== 'string' || typeof group !== 'string' || typeof key !== 'string') return;
  return isBoundRole(role) ? { organization, group, key, role } : undefined;
}

/** Returns true if the token has any claim about rights. */
export function hasRights({ p, id, a }: Claims): boolean {
  return p != null || id != null || a != null;
}

/** These claims name the application that a token was issued for, as those of identity providers do. */
export function namesApplication({ aud, azp, client_id: clientId }: Claims): boolean {
  return aud !== undefined || azp !== undefined || clientId !== undefined;
}

/** Returns the grants in the claims, or null if the claims are malformed. */
export function grantsOf({ p, id, a }: Claims): readonly Grant[] | null {
  if (p != null) return isObject(p) ? scopesOf(p) : null;
  const role = a == null ? 'schema' : ROLE_OF.get(String(a));
  if (role === undefined || (id != null && typeof id !== 'string')) return null;
  // An invalid name cannot match any volume.
  if (id != null && !isVolumePattern(id)) return [];
  return [{ volumes: (id as string | null | undefined) ?? EVERY_VOLUME, role }];
}

function scopesOf(p: Claims): readonly Grant[] | null {
  const grants: Grant[] = [];
  for (const [scope, role] of ROLE_OF) {
    const message = p[scope];
    if (message == null) continue;
    const names = isObject(message) ? (message.ns ?? []) : null;
    if (!Array.isArray(names)) return null;
    for (const volumes of names) if (isVolumePattern(volumes)) grants.push({ volumes, role });
  }
  return grants;
}

function isObject(value: unknown): value is Claims {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

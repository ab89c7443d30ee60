/**
 * What a token says of its client's rights, in the claims that libSQL's server reads:
 *
 *   p   {"ro": {"ns": ["app"]}, "rw": {"ns": […]}}: by what it may do, on which volumes; where it is there, it counts alone
 *   id  one volume; absent: all
 *   a   "ro" or "rw" (default) there
 *
 * libSQL knows two roles: `ro` reads, `rw` changes the schema, too. Beside them stand `write`, `branch` and `admin`
 * here, which its server passes over. Volumes may be patterns. (`roa` and `rwa` say that one may ATTACH; here they
 * mean the rest of what they say.)
 */
import { EVERY_VOLUME, type Grant, isVolumePattern, type Role } from '../../../src/access/roles.ts';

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

/** It says something about rights. */
export function hasRights({ p, id, a }: Claims): boolean {
  return p != null || id != null || a != null;
}

/** These claims name the application that a token was issued for, as those of identity providers do. */
export function namesApplication({ aud, azp, client_id: clientId }: Claims): boolean {
  return aud !== undefined || azp !== undefined || clientId !== undefined;
}

/** null: the claims are not what they should be. */
export function grantsOf({ p, id, a }: Claims): readonly Grant[] | null {
  if (p != null) return isObject(p) ? scopesOf(p) : null;
  const role = a == null ? 'schema' : ROLE_OF.get(String(a));
  if (role === undefined || (id != null && typeof id !== 'string')) return null;
  // No volume here has another name.
  if (id != null && !isVolumePattern(id)) return [];
  return [{ volumes: (id as string | null | undefined) ?? EVERY_VOLUME, role }];
}

function scopesOf(p: Claims): readonly Grant[] | null {
  const grants: Grant[] = [];
  for (const [scope, role] of ROLE_OF) {
    const said = p[scope];
    if (said == null) continue;
    const names = isObject(said) ? (said.ns ?? []) : null;
    if (!Array.isArray(names)) return null;
    for (const volumes of names) if (isVolumePattern(volumes)) grants.push({ volumes, role });
  }
  return grants;
}

function isObject(value: unknown): value is Claims {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

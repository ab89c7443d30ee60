/**
 * Defines client permissions. A grant gives a role on the volumes that match a pattern, and each role
 * includes all roles before it.
 */

/**
 * - read: query rows and history.
 * - write: change rows.
 * - schema: change tables, views, indexes and triggers.
 * - branch: clone, snapshot, merge and backtrack.
 * - admin: create and drop the volume. Granted on all volumes, it also administers the cluster.
 */
export const ROLES = ['read', 'write', 'schema', 'branch', 'admin'] as const;

export type Role = (typeof ROLES)[number];

/** This role is outside that order: it reads `/metrics`, and gives nothing on any volume. */
export const METRICS_ROLE = 'metrics';

export interface Grant {
  /** A name, or a pattern in which `*` stands for any characters. */
  readonly volumes: string;
  readonly role: Role;
}

/** As a pattern, this matches all volumes. As a name, it means the cluster, which only `*` matches. */
export const EVERY_VOLUME = '*';

/** The grants of a client that needs no token, and of applications that reach storage nodes directly. */
export const EVERYTHING: readonly Grant[] = [{ volumes: EVERY_VOLUME, role: 'admin' }];

const PATTERN = /^[a-z0-9*][a-z0-9*-]{0,62}$/;

export function isRole(text: unknown): text is Role {
  return ROLES.includes(text as Role);
}

export function isVolumePattern(text: unknown): text is string {
  return typeof text === 'string' && PATTERN.test(text);
}

/** Returns true if `role` includes `needed`. A null role includes nothing. */
export function covers(role: Role | null, needed: Role): boolean {
  return role !== null && ROLES.indexOf(role) >= ROLES.indexOf(needed);
}

export function lowerRole(a: Role | null, b: Role | null): Role | null {
  return a === null || covers(b, a) ? a : b;
}

/** Returns the highest role that the grants give on `volume`, or null if they give none. */
export function roleAt(grants: readonly Grant[], volume: string): Role | null {
  let highest: Role | null = null;
  for (const { volumes, role } of grants)
    if (!covers(highest, role) && matchesVolume(volumes, volume)) highest = role;
  return highest;
}

/** Returns grants that cover only `volume`, with `maxRole` or with the lower role that `grants` give there. */
export function narrowGrants(grants: readonly Grant[], volume: string, maxRole: Role): readonly Grant[] {
  const role = roleAt(grants, volume);
  return role === null ? [] : [{ volumes: volume, role: covers(role, maxRole) ? maxRole : role }];
}

export function readOnlyGrants(grants: readonly Grant[]): readonly Grant[] {
  return grants.map(({ volumes }) => ({ volumes, role: 'read' }));
}

export function matchesVolume(pattern: string, name: string): boolean {
  if (pattern === EVERY_VOLUME) return true;
  const [first = '', ...rest] = pattern.split('*');
  const last = rest.pop();
  if (last === undefined) return name === first;
  if (!name.startsWith(first) || !name.endsWith(last) || name.length < first.length + last.length)
    return false;
  let at = first.length;
  for (const part of rest) {
    const found = name.indexOf(part, at);
    if (found < 0) return false;
    at = found + part.length;
  }
  return at <= name.length - last.length;
}

/**
 * What clients may do: a role on the volumes that a pattern names. Each role may do all that the ones before it
 * may.
 */

/**
 * read: rows and history. write: rows. schema: tables, views, indexes, triggers. branch: clones, snapshots,
 * merges, the way back. admin: to make and drop the volume, and on all volumes the cluster itself.
 */
export const ROLES = ['read', 'write', 'schema', 'branch', 'admin'] as const;

export type Role = (typeof ROLES)[number];

export interface Grant {
  /** A name, or a pattern in which `*` stands for any characters. */
  readonly volumes: string;
  readonly role: Role;
}

/** As a pattern: all volumes. As a name: the cluster itself, which only that pattern covers. */
export const EVERY_VOLUME = '*';

/** Of whoever is asked for no token, and of programs that reach the storage nodes themselves. */
export const EVERYTHING: readonly Grant[] = [{ volumes: EVERY_VOLUME, role: 'admin' }];

const PATTERN = /^[a-z0-9*][a-z0-9*-]{0,62}$/;

export function isRole(text: unknown): text is Role {
  return ROLES.includes(text as Role);
}

export function isVolumePattern(text: unknown): text is string {
  return typeof text === 'string' && PATTERN.test(text);
}

/** `role` null: none. */
export function covers(role: Role | null, needed: Role): boolean {
  return role !== null && ROLES.indexOf(role) >= ROLES.indexOf(needed);
}

/** The highest that the grants give there. */
export function roleAt(grants: readonly Grant[], volume: string): Role | null {
  let highest: Role | null = null;
  for (const { volumes, role } of grants)
    if (!covers(highest, role) && matchesVolume(volumes, volume)) highest = role;
  return highest;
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

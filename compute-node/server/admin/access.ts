/** Authorizes admin requests, and reports a client's rights. */
import type { Need } from '../../../src/access/needs.ts';
import { covers, EVERY_VOLUME, type Grant, type Role, ROLES, roleAt } from '../../../src/access/roles.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import type { AccessClient } from '../access/caller.ts';
import { requireCluster, requireVolume } from '../access/require.ts';
import type { JsonObject } from '../hrana/json-read.ts';
import { fieldOf } from './body.ts';
import { route, type RouteContext } from './route.ts';

export const ACCESS_ROUTES = {
  'GET /-/me': route({
    what: 'returns the permissions of the token',
    need: { anyToken: true },
    handle: ({ client, search }) => rightsOf(client, search.get('volume')),
  }),
};

/** Throws FORBIDDEN unless the client has the roles that the route requires. */
export async function requireRoles(
  client: AccessClient,
  need: Need,
  { name, search }: Pick<RouteContext, 'name' | 'search'>,
  readBody: () => Promise<JsonObject>,
): Promise<void> {
  if ('cluster' in need) requireCluster(client, need.cluster);
  if ('volume' in need) requireVolume(client, need.volume, name);
  if ('volume' in need)
    for (const suffix of need.suffixes ?? []) requireVolume(client, need.volume, name + suffix);
  if ('query' in need) requireNamed(client, need.query, Object.fromEntries(search));
  if (!('body' in need) || covers(roleAt(client.grants, EVERY_VOLUME), 'admin')) return;
  const body = await readBody();
  const optional = Object.entries(need.optional ?? {}).filter(
    ([field]) => fieldOf(body, field) !== undefined,
  );
  requireNamed(client, { ...need.body, ...Object.fromEntries(optional) }, body);
}

/**
 * Rejects with FORBIDDEN if the request names one of Tidemark's copies, and the client lacks the rights on its source.
 * Call it when the body has arrived, because a name can pass to a copy meanwhile.
 */
export async function requireCopyRights(
  { node, client: { grants }, name, search }: Pick<RouteContext, 'node' | 'client' | 'name' | 'search'>,
  need: Need,
  body: JsonObject,
): Promise<void> {
  if (covers(roleAt(grants, EVERY_VOLUME), 'admin')) return;
  if ('volume' in need)
    await node.copies.require(grants, splitPointInTime(name).name, need.volume, need.mayBeFree);
  const roles = 'query' in need ? need.query : 'body' in need ? { ...need.body, ...need.optional } : {};
  for (const [field, role] of Object.entries(roles)) {
    const volume = fieldOf('query' in need ? Object.fromEntries(search) : body, field);
    if (typeof volume !== 'string' || volume === '') continue;
    // The field `name` has the name of a new volume.
    await node.copies.require(grants, splitPointInTime(volume).name, role, field === 'name');
  }
}

function requireNamed(
  client: AccessClient,
  roles: Readonly<Record<string, Role>>,
  named: Readonly<Record<string, unknown>>,
): void {
  for (const [field, role] of Object.entries(roles)) {
    const volume = fieldOf(named, field);
    // Only the route knows what a missing volume means, so require the role on all volumes.
    if (typeof volume === 'string' && volume !== '') requireVolume(client, role, volume);
    else requireCluster(client, role);
  }
}

export interface RightsJson {
  /** The client's name in the audit log. */
  readonly name: string;
  /** The client's highest role on the requested volume, or on any if none was given. Null if it has none. */
  readonly role: Role | null;
  /** The names and patterns of the volumes that the client may read, or null for all. */
  readonly volumes: readonly string[] | null;
  readonly grants: readonly Grant[];
  readonly canWrite: boolean;
  /** True if the client may administer the whole cluster. */
  readonly canAdminister: boolean;
  /** Null if the token never expires. */
  readonly expiresAt: string | null;
}

/** Returns the client's rights on `volume`, or on any volume if that is null. */
function rightsOf({ name, grants, expiresAtMs }: AccessClient, volume: string | null): RightsJson {
  const role =
    volume === null
      ? (ROLES.findLast((known) => grants.some((grant) => grant.role === known)) ?? null)
      : roleAt(grants, volume);
  return {
    name,
    role,
    volumes:
      roleAt(grants, EVERY_VOLUME) === null ? [...new Set(grants.map(({ volumes }) => volumes))] : null,
    grants,
    canWrite: covers(role, 'write'),
    canAdminister: covers(roleAt(grants, EVERY_VOLUME), 'admin'),
    expiresAt: expiresAtMs === null ? null : new Date(expiresAtMs).toISOString(),
  };
}

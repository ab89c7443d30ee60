/**
 * Says which admin routes a block or a bound token refuses or stops. A test requires every route outside BLOCKED_ROUTES
 * to be listed as unaffected.
 */
import { covers, roleAt } from '../../../src/access/roles.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import type { DataAccess } from '../../session/block-checks.ts';
import { requireHistory } from '../access/require.ts';
import type { AdminCall } from './call.ts';
import type { RouteContext } from './route.ts';
import type { ADMIN_ROUTES } from './routes.ts';

/** Maps the NAME in the path, or a field of the body, to what happens to that volume. Only `admin` may `export` despite a block. */
type Accesses = Readonly<Record<string, DataAccess | 'export'>>;
type Call = Pick<RouteContext, 'node' | 'client' | 'name' | 'body'>;

export const BLOCKED_ROUTES: Readonly<Record<string, Accesses>> = {
  'GET /-/volumes/NAME/database': { NAME: 'export' },
  'PUT /-/volumes/NAME/database': { NAME: 'write' },
  'GET /-/volumes/NAME/changes': { NAME: 'read' },
  'GET /-/volumes/NAME/log': { NAME: 'read' },
  'POST /-/volumes/NAME/snapshots': { NAME: 'read' },
  'DELETE /-/volumes/NAME/snapshots/NAME': { NAME: 'write' },
  'POST /-/volumes/NAME/backtrack': { NAME: 'write' },
  // A reset checks the volume that it replaces itself (previews/reset-plan.ts).
  'POST /-/clones': { source: 'read' },
  'POST /-/masked-clones': { source: 'read' },
  'POST /-/diff': { from: 'read', to: 'read' },
  'POST /-/merge': { from: 'read', base: 'read', into: 'write' },
  'POST /-/undo': { volume: 'write' },
  'POST /-/restore-rows': { from: 'write' },
  'POST /-/restores': { name: 'write' },
  'PUT /-/restores/NAME': { NAME: 'write' },
  'POST /-/deployments/NAME': { NAME: 'write' },
  'POST /-/deployments/NAME/follow': { NAME: 'read' },
  'POST /-/deployments/NAME/replay': { NAME: 'read' },
  'POST /-/deployments/NAME/verify': { NAME: 'read' },
  'POST /-/deployments/NAME/switch': { NAME: 'write' },
  'POST /-/deployments/NAME/rollback': { NAME: 'write' },
} satisfies Partial<Record<keyof typeof ADMIN_ROUTES, Accesses>>;

/**
 * The routes of a volume that serve a token without the right to the past, each with its parameter that names a point
 * in time. A new route refuses such a token until it is listed. The role check finds each VOLUME@WHEN.
 */
const PRESENT_ROUTES: Readonly<Record<string, string | null>> = {
  'GET /-/volumes/NAME/changes': 'from',
  'GET /-/volumes/NAME/moment': 'at',
  'GET /-/volumes/NAME/database': null,
  'GET /-/volumes/NAME/restrictions': null,
  'GET /-/volumes/NAME/settings': null,
  'PUT /-/volumes/NAME/settings': null,
  'POST /-/volumes/NAME/settings': null,
  'POST /-/volumes/NAME/close': null,
  'GET /-/volumes/NAME/snapshots': null,
  'GET /-/volumes/NAME/usage': null,
  'GET /-/volumes/NAME/window': null,
  'GET /-/global/NAME': null,
  'GET /-/insights': null,
  'GET /-/pulse': null,
  'POST /-/diff': null,
} satisfies Partial<Record<keyof typeof ADMIN_ROUTES, string | null>>;

/** Throws FORBIDDEN if the call may show the past to a client that lacks that right. */
export function requireHistoryFor(
  client: Call['client'],
  { route, declaration, search }: Pick<AdminCall, 'route' | 'declaration' | 'search'>,
): void {
  // Lists show only the present, and so does Turso's platform API to the roles of bound tokens.
  if ('anyToken' in declaration.need || !route.includes(' /-/')) return;
  const parameter = PRESENT_ROUTES[route];
  if (parameter === undefined || (parameter !== null && search.has(parameter))) requireHistory(client);
}

/** Rejects with VOLUME_BLOCKED. Call it after the roles were checked, because the error shows the operator's reason. */
export async function requireUnblocked(route: string, call: Call): Promise<void> {
  for (const [volume, access] of accessesOf(route, call)) await call.node.blocks.require(volume, access);
}

/** Yields the volumes whose blocks apply to the call. */
function* accessesOf(route: string, { client, name, body }: Call): Generator<[string, DataAccess]> {
  for (const [field, access] of Object.entries(BLOCKED_ROUTES[route] ?? {})) {
    const text = field === 'NAME' ? name : (body as Readonly<Record<string, unknown>>)[field];
    if (typeof text !== 'string') continue;
    const volume = splitPointInTime(text).name;
    if (access !== 'export') yield [volume, access];
    else if (!covers(roleAt(client.grants, volume), 'admin')) yield [volume, 'read'];
  }
}

/**
 * Runs `work` with a signal that aborts when the bound token ends or reads are blocked. The watches last as long as
 * the work, which may outlast the client's connection. Rejects with UNAUTHORIZED, UNAVAILABLE or VOLUME_BLOCKED.
 */
export async function whilePermitted(
  route: string,
  call: Call,
  work: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const { node, client } = call;
  await requireUnblocked(route, call);
  const stopper = new AbortController();
  const stop = (refusal: Error): void => stopper.abort(refusal);
  using watches = new DisposableStack();
  // The body, or an earlier attempt, may have taken long since the token was admitted.
  if (client.binding !== undefined)
    watches.defer(node.tokens.watch(client.binding, await node.tokens.check(client.binding), stop));
  for (const [volume] of accessesOf(route, call)) watches.defer(node.blocks.watchReads(volume, stop));
  await work(stopper.signal);
}

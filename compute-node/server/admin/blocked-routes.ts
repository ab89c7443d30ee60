/** Refuses or stops an admin call because of a block or a bound token, by what its route declares. */
import { covers, roleAt } from '../../../src/access/roles.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import type { DataAccess } from '../../session/block-checks.ts';
import { requireHistory } from '../access/require.ts';
import type { AdminCall } from './call.ts';
import type { RouteContext, RouteDeclaration } from './route.ts';

type Call = Pick<RouteContext, 'node' | 'client' | 'name' | 'body'>;

/** Throws FORBIDDEN if the call may show the past to a client that lacks that right. */
export function requireHistoryFor(
  client: Call['client'],
  { declaration, search, isOfOtherApi }: Pick<AdminCall, 'declaration' | 'search' | 'isOfOtherApi'>,
): void {
  // Lists show only the present, and so does Turso's platform API to the roles of bound tokens.
  if ('anyToken' in declaration.need || isOfOtherApi) return;
  const { present } = declaration;
  if (present === undefined || (present !== true && search.has(present.unless))) requireHistory(client);
}

/** Rejects with VOLUME_BLOCKED. Call it after the roles were checked, because the error shows the operator's reason. */
export async function requireUnblocked(route: RouteDeclaration, call: Call): Promise<void> {
  for (const [volume, access] of accessesOf(route, call)) await call.node.blocks.require(volume, access);
}

/** Yields the volumes whose blocks apply to the call. */
function* accessesOf(route: RouteDeclaration, { client, name, body }: Call): Generator<[string, DataAccess]> {
  for (const [field, access] of Object.entries(route.accesses ?? {})) {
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
  route: RouteDeclaration,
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

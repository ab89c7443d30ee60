/**
 * Finds the compute node and the connection for a statement of an embedded replica. The request does not say
 * whether the client is in a transaction, so the client's listing (client-register.ts) decides.
 *
 * Invariants
 * 1. Every request reads the committed listing first. A connection with a transaction or session state is
 *    used only while the listing names it.
 * 2. A request whose client has disconnected does not start, and neither does one that was proxied for a
 *    listing that has changed since. Its transaction may have ended, and it would commit on its own.
 * 3. A client without a listing can be served anywhere. The primary is preferred, because its connection
 *    keeps `last_insert_rowid()` and `changes()` from one request to the next, and because one node should
 *    see a statement both prepared and executed (late-statements.ts).
 */
import {
  digestOf,
  type Listing,
  listingChanged,
  type NodeAddress,
  type Rollback,
} from '../client-register.ts';
import { SessionError } from '../../../session/errors.ts';
import { queryOf } from '../../../server/transport/request-target.ts';
import { LISTING, proxyTo, type ReplicaCall } from './call.ts';
import type { ReplicaConnection, ClientConnections } from './client-connections.ts';

/** A client whose request runs on this compute node. */
export interface LocalClient {
  readonly clientId: string;
  readonly key: string;
  readonly self: NodeAddress;
  readonly listing: Listing | null;
  readonly rollback: Rollback | null;
  /**
   * The connection, which the handler must keep or discard. If it is null although there is a listing, the
   * listed connection is lost.
   */
  readonly connection: ReplicaConnection | null;
}

/** Calls `serve`, or proxies the request. `mayWrite` is false for a request that has no effect. */
export async function routeRequest(
  call: ReplicaCall,
  connections: ClientConnections,
  { clientId, mayWrite }: { readonly clientId: string; readonly mayWrite: boolean },
  serve: (client: LocalClient) => Promise<void>,
): Promise<void> {
  const { context, source, caller, name, request } = call;
  const { incarnation, url } = await context.member();
  const key = `${name} ${clientId}`;
  const unreachable = new Set<string>();

  /** Serves the request here and returns null, or returns the node that should serve it. */
  const attempt = async (): Promise<{ to: NodeAddress; listing: Listing | null } | null> => {
    const { listing, rollback } = await source.clients.find(name, clientId);
    checkListing(call, listing);
    const owner = listing?.owner ?? null;
    const prefersPrimary = listing === null && !caller.isProxied && unreachable.size === 0;
    const target = prefersPrimary ? await source.primaryElsewhere(name) : owner;
    if (target !== null && target.incarnation !== incarnation && !unreachable.has(target.incarnation)) {
      if (caller.isProxied) throw listingChanged();
      return { to: target, listing };
    }
    if (!request.socket.writable) throw new SessionError('STREAM_CLOSED', 'the client has disconnected');
    let connection = connections.take(key);
    if (connection !== null && !isUsable(connection, listing, caller.subject)) {
      void connections.discard(connection);
      connection = null;
    }
    await serve({ clientId, key, self: { incarnation, url }, listing, rollback, connection });
    return null;
  };

  for (;;) {
    const target = await connections.exclusively(key, attempt);
    const failure = target === null ? null : await proxyTo(target.to, call, target.listing?.id);
    if (target === null || failure === null) return;
    if (failure.mayHaveBegun && mayWrite) throw failure.asUnknown();
    unreachable.add(target.to.incarnation);
  }
}

function checkListing({ caller, request }: ReplicaCall, listing: Listing | null): void {
  const expected = caller.isProxied ? queryOf(request.url ?? '').get(LISTING) : null;
  if (expected !== null && expected !== listing?.id) throw listingChanged();
  if (listing === null || listing.subject === digestOf(caller.subject)) return;
  throw new SessionError(
    'FORBIDDEN',
    'the connection of this embedded replica was opened with another token',
    'use that token, or a newer one with the same subject and permissions',
  );
}

function isUsable(connection: ReplicaConnection, listing: Listing | null, subject: string): boolean {
  if (listing !== null) return listing.id === connection.id;
  return connection.subject === subject && !connection.isInTransaction && connection.stream.hasNothingToLose;
}

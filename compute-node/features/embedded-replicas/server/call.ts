/** One call of an embedded replica, and how it is proxied to another compute node. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { ReplicaSource } from '../api.ts';
import type { NodeAddress } from '../client-register.ts';
import { SessionError } from '../../../session/errors.ts';
import type { Caller } from '../../../server/access/caller.ts';
import type { MessageReader } from '../../../server/hrana/protobuf/reader.ts';
import type { ServerContext } from '../../../server/http/server-context.ts';
import { NodeGone } from '../../../server/peers/proxy-request.ts';
import { SOCKET } from './client-socket.ts';

/** The query parameter of a proxied request that holds the id of the listing that its sender saw. */
export const LISTING = 'listing';

export interface ReplicaCall {
  readonly context: ServerContext;
  readonly source: ReplicaSource;
  /** The value of `--unsafe-replica-transactions`. */
  readonly allowsUnsafeTransactions: boolean;
  readonly caller: Caller;
  /** The volume's name, without a point in time. */
  readonly name: string;
  readonly hasPointInTime: boolean;
  /** SERVICE/METHOD. */
  readonly path: string;
  /** Identifies the client's TCP connection. It is null behind an HTTP proxy. */
  readonly socketId: string | null;
  /** When the request's headers arrived, by `performance.now()`. */
  readonly startedMs: number;
  readonly body: Buffer;
  readonly message: MessageReader;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

/** The handshake does not call this, because the client retries a refused handshake for 100 seconds. */
export function requireCurrentState({ hasPointInTime }: ReplicaCall): void {
  if (!hasPointInTime) return;
  throw new SessionError(
    'UNSUPPORTED',
    'an embedded replica cannot follow a point in time',
    'create a clone at that point in time, and sync the clone',
  );
}

/** Proxies the call. Returns null if the other node has responded, and otherwise the reason why not. */
export async function proxyTo(
  to: NodeAddress,
  call: ReplicaCall,
  listingId?: string,
): Promise<NodeGone | null> {
  const { context, caller, socketId, body, request, response } = call;
  const query = new URLSearchParams();
  if (socketId !== null) query.set(SOCKET, socketId);
  if (listingId !== undefined) query.set(LISTING, listingId);
  request.url = `/${call.name}/${call.path}?${query}`;
  try {
    await context.requestProxy.pass({ to, client: caller, body, request, response });
    return null;
  } catch (error) {
    if (error instanceof NodeGone) return error;
    throw error;
  }
}

/**
 * Proxies a call that only reads to the volume's primary, and returns false if this node should serve it. Any
 * node can, but the primary needs fewer requests, and protects a snapshot from garbage collection.
 */
export async function servedByPrimary(call: ReplicaCall): Promise<boolean> {
  const primary = call.caller.isProxied ? null : await call.source.primaryElsewhere(call.name);
  return primary !== null && (await proxyTo(primary, call)) === null;
}

/** Authenticates HTTP requests from other compute nodes. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { RESPONDER_HEADER, CLIENT, checkPeer } from '../../peers/peer-key.ts';
import { ANONYMOUS_CLIENT, type Caller, decodeClient } from '../access/caller.ts';
import type { ClusterMember } from './member.ts';

/**
 * Throws unless the request comes from a compute node of this cluster, and names this node in the response.
 * Returns the client that the other node authenticated, or that node itself.
 */
export function authenticatePeer(
  { incarnation, secret }: Pick<ClusterMember, 'incarnation' | 'secret'>,
  { headers }: IncomingMessage,
  response: ServerResponse,
): Caller {
  checkPeer(headers, secret, incarnation);
  response.setHeader(RESPONDER_HEADER, encodeURIComponent(incarnation));
  const client = headers[CLIENT];
  if (client === undefined)
    return { ...ANONYMOUS_CLIENT, name: 'a compute node', from: null, isProxied: true };
  return { ...decodeClient(String(client)), isProxied: true };
}

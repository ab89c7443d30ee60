/** Checks that a request uses the required transport: TLS for clients, and mutual TLS for compute nodes. */
import type { IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import { whyNoMember } from '../../../src/adapters/tls/accept.ts';
import type { Tls } from '../../../src/adapters/tls/tls.ts';
import { claimsToBePeer } from '../../peers/peer-key.ts';
import { SessionError } from '../../session/errors.ts';

/**
 * Returns the error for a refused request, or null if it may proceed. A compute node gets UNAVAILABLE: from
 * any other error it would conclude that this node has ended, and take its volumes over.
 */
export function transportRefusal({ socket, headers }: IncomingMessage, tls: Tls | null): SessionError | null {
  if (tls === null) return null;
  const isPeer = claimsToBePeer(headers);
  if (isPeer && tls.isMutual) {
    const why = whyNoMember(socket, tls);
    if (why === null) return null;
    return new SessionError(
      'UNAVAILABLE',
      `the other compute node rejected the connection: ${why}`,
      'give every process a certificate from the same CA',
    );
  }
  if (socket instanceof TLSSocket || tls.admitPlain('client')) return null;
  return new SessionError(
    isPeer ? 'UNAVAILABLE' : 'FORBIDDEN',
    'this compute node accepts only TLS',
    'connect with https:// or wss://, or start it with --allow-plain clients',
  );
}

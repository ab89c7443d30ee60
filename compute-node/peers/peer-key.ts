/**
 * How a compute node shows another that it belongs to the cluster: by a seal that only who knows the cluster's
 * secret can make, and that is good for that one process alone.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { TidemarkError } from '../../src/base/errors.ts';

/** Where links end. */
export const PEER_PATH = '/-/peer';
const HEADER = 'tidemark-peer';
/** Of a client's request that is passed on: who the client is, and until when (access/caller.ts). */
export const CLIENT = 'tidemark-client';
/** Of a WebSocket that is passed on, before its client has shown a token: the address that it came from. */
export const CLIENT_ADDRESS = 'tidemark-client-address';
/** Of the answer to a request: which life of which compute node has given it, percent-encoded. */
export const ANSWERED_BY = 'tidemark-answered-by';

export function peerHeaders(secret: string, life: string): Readonly<Record<string, string>> {
  return { [HEADER]: sealFor(secret, life).toString('base64url') };
}

type Headers = Readonly<Record<string, string | string[] | undefined>>;

/** Whoever sent them says that it is a compute node. */
export function claimsToBePeer(headers: Headers): boolean {
  return headers[HEADER] !== undefined;
}

/** Throws UNAUTHORIZED. */
export function checkPeer(headers: Headers, secret: string, life: string): void {
  const shown = Buffer.from(String(headers[HEADER] ?? ''), 'base64url');
  const expected = sealFor(secret, life);
  if (shown.length === expected.length && timingSafeEqual(shown, expected)) return;
  throw new TidemarkError(
    'UNAUTHORIZED',
    'only compute nodes of this cluster that look for this one may come here',
    { nextStep: 'Clients connect to /, or to /VOLUME.' },
  );
}

function sealFor(secret: string, life: string): Buffer {
  return createHmac('sha256', secret).update(`peer ${life}`).digest();
}

/**
 * A compute node proves to another that it belongs to the cluster with an HMAC. The HMAC is keyed with the
 * cluster's secret and is valid for only one incarnation of the receiver.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { TidemarkError } from '../../src/base/errors.ts';

/** The URL path of the link endpoint. */
export const PEER_PATH = '/-/peer';
const HEADER = 'tidemark-peer';
/** The header of a proxied request that holds the client's identity and its expiry (access/caller.ts). */
export const CLIENT = 'tidemark-client';
/** The header with the client's address, for a WebSocket that is proxied before a token was presented. */
export const CLIENT_ADDRESS = 'tidemark-client-address';
/** The response header that names the responding compute node's incarnation, percent-encoded. */
export const RESPONDER_HEADER = 'tidemark-answered-by';

export function peerHeaders(secret: string, incarnation: string): Readonly<Record<string, string>> {
  return { [HEADER]: hmacFor(secret, incarnation).toString('base64url') };
}

type Headers = Readonly<Record<string, string | string[] | undefined>>;

/** Returns true if the sender claims to be a compute node. This does not verify the claim. */
export function claimsToBePeer(headers: Headers): boolean {
  return headers[HEADER] !== undefined;
}

/** Throws UNAUTHORIZED unless the headers carry the HMAC for this incarnation. */
export function checkPeer(headers: Headers, secret: string, incarnation: string): void {
  const shown = Buffer.from(String(headers[HEADER] ?? ''), 'base64url');
  const expected = hmacFor(secret, incarnation);
  if (shown.length === expected.length && timingSafeEqual(shown, expected)) return;
  throw new TidemarkError(
    'UNAUTHORIZED',
    'this endpoint accepts only links that other compute nodes of this cluster address to this node',
    { nextStep: 'Clients connect to /, or to /VOLUME.' },
  );
}

function hmacFor(secret: string, incarnation: string): Buffer {
  return createHmac('sha256', secret).update(`peer ${incarnation}`).digest();
}

/**
 * Connects to another cluster process with mutual TLS. The peer is authenticated by the CA that signed its
 * certificate, not by host name, because the addresses of pods and applications are unknown when certificates
 * are issued.
 */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { Tls } from './tls.ts';
import { lookup } from '../network/host-names.ts';
import { timedOut } from '../network/lost-machines.ts';

/** The server name (SNI) that selects the cluster certificate instead of the one for clients. */
export const MEMBER_NAME = 'member.tidemark.internal';

/** Matches the errors that mean that the peer responded to the handshake with something other than TLS. */
const NOT_TLS = /wrong version number|packet length too long/;
/** A plaintext server may also close the connection before its response is read. */
const HUNG_UP = new Set(['ECONNRESET', 'EPIPE']);

export type Protocol = 'h2' | 'http/1.1';

export function isPlaintextResponse({ message }: Error): boolean {
  return NOT_TLS.test(message);
}

/**
 * Upgrades `raw`, a connected and unused socket, to TLS. It falls back to plaintext only with `allowPlain:
 * 'all'`, and never because of a bad certificate.
 */
export async function secure(raw: Socket, tls: Tls, protocol: Protocol, late: AbortSignal): Promise<Socket> {
  const { remoteAddress, remotePort } = raw;
  const { certificates } = tls;
  const socket = connectTls({
    socket: raw,
    secureContext: certificates.context,
    servername: MEMBER_NAME,
    ALPNProtocols: [protocol],
    // This is explicit so that NODE_TLS_REJECT_UNAUTHORIZED cannot override it.
    rejectUnauthorized: true,
    checkServerIdentity: () => undefined,
  });
  try {
    await when(socket, 'secureConnect', late);
    tls.noteMember(socket, certificates);
    return socket;
  } catch (error) {
    const cause = error as NodeJS.ErrnoException;
    if (socket.authorizationError) {
      throw new Error(`its certificate is not trusted by --cluster-ca (${cause.message})`, { cause });
    }
    const mayBePlain = isPlaintextResponse(cause) || HUNG_UP.has(cause.code ?? '');
    if (mayBePlain && tls.allowPlain === 'all' && remoteAddress !== undefined && remotePort !== undefined) {
      return connectPlain(remoteAddress, remotePort, late);
    }
    if (!isPlaintextResponse(cause)) throw cause;
    throw new Error(
      'it does not use TLS: give it a certificate, or start this process with --allow-plain all',
      { cause },
    );
  }
}

export function connectPlain(host: string, port: number, late: AbortSignal): Promise<Socket> {
  return when(connect({ host, port, lookup, noDelay: true }), 'connect', late);
}

async function when(socket: Socket, event: string, late: AbortSignal): Promise<Socket> {
  // An error may occur before the next owner adds a listener. That owner then finds the socket closed.
  socket.on('error', () => undefined);
  try {
    await once(socket, event, { signal: late });
    return socket;
  } catch (cause) {
    socket.destroy();
    throw late.aborted ? timedOut('it did not respond in time') : cause;
  }
}

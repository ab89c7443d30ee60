/**
 * Connects to another process of the cluster by mutual TLS. It is known by the CA that signed its certificate,
 * not by a host name: pods and programs are reached at addresses that nobody knew when the certificate was made.
 */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { Tls } from './tls.ts';

/** The server name (SNI) by which processes ask for a certificate of the cluster, not the one for clients. */
export const MEMBER_NAME = 'member.tidemark.internal';

/** The other side answered the handshake with something that is no TLS. */
const NOT_TLS = /wrong version number|packet length too long/;
/** A plain server may also hang up before its answer is read. */
const HUNG_UP = new Set(['ECONNRESET', 'EPIPE']);

export type Protocol = 'h2' | 'http/1.1';

export function isAnsweredInPlain({ message }: Error): boolean {
  return NOT_TLS.test(message);
}

/**
 * `raw` is connected, and nothing was sent on it. Only `allowPlain: 'all'` ever leads to a plain connection,
 * and a bad certificate never does.
 */
export async function secure(raw: Socket, tls: Tls, protocol: Protocol, late: AbortSignal): Promise<Socket> {
  const { remoteAddress, remotePort } = raw;
  const socket = connectTls({
    socket: raw,
    secureContext: tls.certificates.context,
    servername: MEMBER_NAME,
    ALPNProtocols: [protocol],
    // Said aloud, so that NODE_TLS_REJECT_UNAUTHORIZED has no say.
    rejectUnauthorized: true,
    checkServerIdentity: () => undefined,
  });
  try {
    return await when(socket, 'secureConnect', late);
  } catch (error) {
    const cause = error as NodeJS.ErrnoException;
    if (socket.authorizationError) {
      throw new Error(`its certificate is not accepted under --cluster-ca (${cause.message})`, { cause });
    }
    const mayBePlain = isAnsweredInPlain(cause) || HUNG_UP.has(cause.code ?? '');
    if (mayBePlain && tls.allowPlain === 'all' && remoteAddress !== undefined && remotePort !== undefined) {
      return connectPlain(remoteAddress, remotePort, late);
    }
    if (!isAnsweredInPlain(cause)) throw cause;
    throw new Error('it speaks no TLS: give it a certificate, or this process --allow-plain all', { cause });
  }
}

export function connectPlain(host: string, port: number, late: AbortSignal): Promise<Socket> {
  return when(connect({ host, port, noDelay: true }), 'connect', late);
}

async function when(socket: Socket, event: string, late: AbortSignal): Promise<Socket> {
  // An error may come before the next owner listens; that one then finds the socket closed.
  socket.on('error', () => undefined);
  try {
    await once(socket, event, { signal: late });
    return socket;
  } catch (cause) {
    socket.destroy();
    throw late.aborted ? new Error('it does not answer in time', { cause }) : cause;
  }
}

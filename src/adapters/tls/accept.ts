/**
 * Accepts TLS and plaintext connections on one port, and distinguishes them by their first byte. A cluster
 * can therefore migrate to TLS without changing addresses, and a client that uses the wrong protocol can get
 * an explanation.
 *
 * The acceptor applies no access policy. The server calls `whyNoMember`, or `Tls.admitPlain` for a client.
 */
import type { Server, Socket } from 'node:net';
import { createServer, type Server as TlsServer, TLSSocket } from 'node:tls';
import type { Certificates } from './certificates.ts';
import { MEMBER_NAME, type Protocol } from './connect.ts';
import type { Tls } from './tls.ts';

/** The record type that every TLS connection begins with; neither HTTP/1 nor HTTP/2 does. */
const TLS_HANDSHAKE = 0x16;
/** The timeout for the first byte plus the handshake. It equals Node's timeout for request headers. */
const ARRIVAL_TIMEOUT_MS = 60_000;

/** The sockets whose peers presented a certificate signed by the cluster CA. */
const members = new WeakSet<Socket>();

export interface TlsAcceptor {
  /** Destroys the connections not yet passed to the server, which `server.close()` would wait for. */
  close(): void;
}

/** `server` is a plain HTTP/1 or HTTP/2 server. `admit` returns false if it takes over the socket. */
export function acceptTls(
  server: Server,
  tls: Tls,
  protocol: Protocol,
  admit: (socket: Socket) => boolean = () => true,
): TlsAcceptor {
  const listeners = server.listeners('connection');
  /** Pending connections, keyed by their endpoints, which a TLS socket shares with its raw socket. */
  const arriving = new Map<string, { readonly raw: Socket; readonly timer: NodeJS.Timeout }>();
  const forget = (ends: string): void => {
    clearTimeout(arriving.get(ends)?.timer);
    arriving.delete(ends);
  };
  const handOver = (socket: Socket): void => {
    forget(endsOf(socket));
    if (!server.listening) socket.destroy();
    else if (admit(socket)) for (const listener of listeners) listener.call(server, socket);
  };
  // New certificates get a new TLS server with new ticket keys, so no session resumes under a removed CA.
  const handshakers = new WeakMap<Certificates, TlsServer>();
  const shakeHands = (raw: Socket): void => {
    const { certificates } = tls;
    const handshaker = handshakers.getOrInsertComputed(certificates, () =>
      handshakerOf(certificates, protocol, (socket) => {
        if (members.has(socket)) tls.noteMember(socket, certificates);
        if (!socket.destroyed) handOver(socket);
      }),
    );
    handshaker.emit('connection', raw);
  };

  server.removeAllListeners('connection');
  server.on('connection', (raw) => {
    const ends = endsOf(raw);
    const drop = (): void => void raw.destroy();
    arriving.set(ends, { raw, timer: setTimeout(drop, ARRIVAL_TIMEOUT_MS).unref() });
    raw.setNoDelay(true);
    raw.on('error', drop);
    raw.once('end', drop);
    raw.once('close', () => forget(ends));
    raw.once('data', (first: Buffer) => {
      raw.off('end', drop);
      raw.pause();
      raw.unshift(first);
      if (first[0] === TLS_HANDSHAKE) return shakeHands(raw);
      handOver(raw);
      // An HTTP/2 session reads the unshifted bytes without being resumed.
      if (protocol === 'http/1.1') raw.resume();
    });
  });
  return {
    close: () => {
      for (const { raw } of arriving.values()) raw.destroy();
    },
  };
}

/** Returns null if the peer counts as a cluster member, and otherwise the reason to send to it. */
export function whyNoMember(socket: Socket, tls: Tls): string | null {
  if (members.has(socket)) return null;
  const isTls = socket instanceof TLSSocket;
  if (!isTls && tls.admitPlain('process')) return null;
  const why = isTls
    ? `it accepts only certificates signed by its cluster CA (${hasCertificate(socket) ? socket.authorizationError : 'none was presented'})`
    : 'it accepts only mutual TLS: connect with --tls-cert, --tls-key and --cluster-ca';
  tls.logRefusal(socket.remoteAddress, why);
  return why;
}

function handshakerOf(
  { pem, context }: Certificates,
  protocol: Protocol,
  onSecure: (socket: TLSSocket) => void,
): TlsServer {
  const handshaker = createServer({
    ...(pem.forClients ?? pem.own),
    ca: pem.clusterCa ?? [],
    requestCert: pem.clusterCa !== null,
    rejectUnauthorized: false,
    minVersion: 'TLSv1.2',
    ALPNProtocols: protocol === 'h2' ? ['h2'] : ['http/1.1', 'http/1.0'],
  });
  if (pem.forClients !== null) handshaker.addContext(MEMBER_NAME, context);
  handshaker.on('tlsClientError', (_error, socket) => socket.destroy());
  return handshaker.on('secureConnection', (socket) => {
    socket.on('error', () => socket.destroy());
    // Node marks a resumed TLS 1.3 session as authorized even if it never had a certificate.
    if (socket.authorized && hasCertificate(socket)) members.add(socket);
    onSecure(socket);
  });
}

function hasCertificate(socket: TLSSocket): boolean {
  return socket.getPeerCertificate()?.raw !== undefined;
}

function endsOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}

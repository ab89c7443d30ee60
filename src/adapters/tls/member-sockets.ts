/** Keeps track of the connections that a cluster CA has admitted, so that they can end when it is removed. */
import { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';

export class MemberSockets {
  readonly #sockets = new Set<TLSSocket>();

  add(socket: TLSSocket): void {
    if (socket.destroyed) return;
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
  }

  /**
   * Ends each connection whose peer's certificate is not signed by one of the authorities, and returns their number. A
   * peer with an intermediate CA is among them, and is verified when it connects again.
   */
  endUnlessSignedBy(authorities: readonly X509Certificate[]): number {
    const doubtful = [...this.#sockets].filter((socket) => !isSignedBy(socket, authorities));
    for (const socket of doubtful) socket.destroy();
    return doubtful.length;
  }
}

function isSignedBy(socket: TLSSocket, authorities: readonly X509Certificate[]): boolean {
  const raw = socket.getPeerCertificate()?.raw;
  if (raw === undefined) return false;
  const peer = new X509Certificate(raw);
  return authorities.some((ca) => peer.checkIssued(ca) && peer.verify(ca.publicKey));
}

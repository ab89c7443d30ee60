/** Accepts links from other compute nodes. */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { WebSocketServer } from 'ws';
import { rest } from '../../src/adapters/guest.ts';
import type { LinkAcceptor } from '../peers/link-acceptor.ts';
import type { FromPrimary, ToPrimary } from '../peers/messages.ts';
import { refuseSocket } from './transport/http-reply.ts';
import { checkPeer } from '../peers/peer-key.ts';
import { MAX_PEER_MESSAGE_BYTES, SocketChannel } from './peers/socket-channel.ts';

export class PeerServer {
  readonly #server = new WebSocketServer({
    noServer: true,
    perMessageDeflate: false,
    maxPayload: MAX_PEER_MESSAGE_BYTES,
    clientTracking: false,
  });

  async accept(
    { incarnation, secret, serve, logger }: LinkAcceptor,
    request: IncomingMessage,
    socket: Socket,
    head: Buffer,
  ): Promise<void> {
    try {
      checkPeer(request.headers, await secret(), incarnation);
    } catch (error) {
      logger.log('info', 'rejected a link from another compute node', { error });
      refuseSocket(socket, error);
      return;
    }
    rest(socket);
    this.#server.handleUpgrade(request, socket, head, (webSocket) => {
      const channel = new SocketChannel<FromPrimary, ToPrimary>(webSocket, logger);
      channel.transport = socket;
      serve(channel);
    });
  }
}

/**
 * Gives access to the HTTP/2 server underneath a gRPC server. grpc-js does not expose it, so this module
 * hooks the one internal method that creates it, and otherwise uses only Node's public API. It throws if that
 * method is missing. test/contract/transport checks what a client actually observes.
 */
import type { Http2Server } from 'node:http2';
import type { Server, ServerCredentials } from '@grpc/grpc-js';

interface MakesHttp2Servers {
  createHttp2Server(credentials: ServerCredentials): Http2Server;
}

/** Calls `prepare` on each HTTP/2 server. Call this before `bindAsync`, which creates one per address. */
export function onHttp2Server(server: Server, prepare: (made: Http2Server) => void): void {
  const making = server as unknown as MakesHttp2Servers;
  const create = making.createHttp2Server.bind(server);
  making.createHttp2Server = (credentials) => {
    const made = create(credentials);
    prepare(made);
    return made;
  };
}

/**
 * Sets the flow-control window of every stream and of their shared connection. grpc-js 1.14 reads
 * `grpc-node.flow_control_window` only in clients. Its servers accept 64 KiB per round trip, less than one
 * boxcar, which makes appends to a distant zone very slow.
 */
export function offerWindow(server: Server, windowBytes: number): void {
  onHttp2Server(server, (made) => {
    made.on('session', (session) => {
      session.settings({ initialWindowSize: windowBytes });
      session.setLocalWindowSize(windowBytes);
    });
  });
}

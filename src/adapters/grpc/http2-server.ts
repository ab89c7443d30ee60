/**
 * The HTTP/2 server beneath a gRPC server. grpc-js shows it to nobody; where it makes one is the only place
 * taken hold of here, everything else is Node's own interface. Without that place this throws;
 * test/contract/transport looks at what a client really meets.
 */
import type { Http2Server } from 'node:http2';
import type { Server, ServerCredentials } from '@grpc/grpc-js';

interface MakesHttp2Servers {
  createHttp2Server(credentials: ServerCredentials): Http2Server;
}

/** To be called before `bindAsync`, which makes one for each address. */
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
 * The flow-control window of every stream, and of the connection they share. grpc-js 1.14 reads
 * `grpc-node.flow_control_window` in clients only: a server of it takes 64 KiB per round trip, which is less
 * than one boxcar, so that appends to a distant zone crawl.
 */
export function offerWindow(server: Server, windowBytes: number): void {
  onHttp2Server(server, (made) => {
    made.on('session', (session) => {
      session.settings({ initialWindowSize: windowBytes });
      session.setLocalWindowSize(windowBytes);
    });
  });
}

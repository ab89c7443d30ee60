/** What a feature can add to the client-facing server. request-router.ts calls the hooks, after its own checks. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { ResolveVolume } from '../session/volume-sessions.ts';
import type { encodeError } from './hrana/encode-result.ts';
import type { RequestObserver } from './http/request-observer.ts';
import type { ServerContext } from './http/server-context.ts';
import type { VolumeCall } from './http/volume-call.ts';

/** A request's target. `volume` is null under `/-/`; otherwise `path` is what follows the volume's name. */
export interface RequestDestination {
  readonly volume: string | null;
  readonly path: string;
}

export interface SocketUpgrade {
  readonly request: IncomingMessage;
  readonly socket: Socket;
  readonly head: Buffer;
}

export interface ServerPlugin {
  /** Puts a layer in front of every client's connection. */
  wrapVolumes?(resolve: ResolveVolume): ResolveVolume;
  readonly observer?: RequestObserver;
  /** Answers a request before its client is authenticated, or returns false. */
  answerPublic?(request: IncomingMessage, response: ServerResponse, destination: RequestDestination): boolean;
  /** Serves a path of a volume, or returns null. The client is authenticated, and the plugin checks its role. */
  serveVolume?(
    context: ServerContext,
    call: VolumeCall,
    path: string,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> | null;
  /** Authorizes and accepts a WebSocket, and resolves with its volume. Returns null for another target. */
  upgrade?(context: ServerContext, upgrade: SocketUpgrade): Promise<string> | null;
  /** Prepares the error response in the form of the plugin's protocol, and returns the encoder of its body, if it has one. */
  onError?(
    request: IncomingMessage,
    response: ServerResponse,
    error: unknown,
  ): typeof encodeError | undefined;
  /** The last request has ended. The sessions close next. */
  closeConnections?(): Promise<void>;
}

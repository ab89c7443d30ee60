/**
 * Keeps the port of a storage node that still reads its store: whoever asks is told so, with how far it has
 * come, and for the protocol the node is as little there as one that cannot be reached. It gives the port up
 * to the node's own server.
 */
import {
  Metadata,
  type sendUnaryData,
  Server,
  type ServerDuplexStream,
  type ServiceError,
  status,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { percentOf } from '../../base/format-bytes.ts';
import { formatHostPort, parseHostPort } from '../../register/node-list.ts';
import { bind } from './bind.ts';
import { SERVER_OPTIONS } from './channel-options.ts';
import { storageNodeService } from './wire.ts';
import type { Tls } from '../tls/tls.ts';

/** Of a storage node's start: bytes of its store that were read, of all. */
export interface StartProgress {
  readonly doneBytes: number;
  readonly totalBytes: number;
}

export interface StartingServer {
  /** host:port with the real port. */
  readonly address: string;
  close(): void;
}

const PROGRESS_KEY = 'tidemark-starting';

/** Rejects IN_USE or IO_ERROR. */
export async function listenWhileStarting(
  listen: string,
  progress: () => StartProgress,
  tls: Tls | null = null,
): Promise<StartingServer> {
  const { host } = parseHostPort(listen, { allowPortZero: true });
  const server = new Server(SERVER_OPTIONS);
  const refuse = (call: ServerDuplexStream<unknown, unknown>, callback?: sendUnaryData<unknown>): void => {
    const refusal = refusalOf(progress());
    if (callback !== undefined) callback(refusal);
    else call.emit('error', refusal);
  };
  const methods = Object.keys(storageNodeService()).map((name) => [name, refuse]);
  server.addService(storageNodeService(), Object.fromEntries(methods) as UntypedServiceImplementation);
  const port = await bind(server, listen, tls);
  return { address: formatHostPort({ host, port }), close: () => server.forceShutdown() };
}

/** How far a storage node is that refused for this reason; null: the error has another. */
export function startProgressOf(error: unknown): StartProgress | null {
  const { metadata } = ((error as Error | null)?.cause ?? {}) as Partial<ServiceError>;
  const said = /^(\d+)\/(\d+)$/.exec(String(metadata?.get(PROGRESS_KEY)[0] ?? ''));
  return said === null ? null : { doneBytes: Number(said[1]), totalBytes: Number(said[2]) };
}

function refusalOf({ doneBytes, totalBytes }: StartProgress): Partial<ServiceError> {
  const metadata = new Metadata();
  metadata.set(PROGRESS_KEY, `${doneBytes}/${totalBytes}`);
  const share = totalBytes === 0 ? '' : `, ${percentOf(doneBytes, totalBytes)} of its store are read`;
  const details = `it is starting${share}`;
  return { code: status.UNAVAILABLE, details, metadata };
}

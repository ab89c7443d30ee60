/**
 * Holds a storage node's port while the node is still reading its store. Every call fails with UNAVAILABLE
 * and the startup progress, so the protocol treats the node as unreachable. The node's real server then takes
 * over the port.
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

/** A storage node's startup progress: the bytes of its store read so far, and the total. */
export interface StartProgress {
  readonly doneBytes: number;
  readonly totalBytes: number;
}

export interface StartingServer {
  /** The host:port that the server is actually bound to. */
  readonly address: string;
  close(): void;
}

const PROGRESS_KEY = 'tidemark-starting';

/** Starts the placeholder server. Rejects with IN_USE or IO_ERROR. */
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

/** Returns the startup progress that a starting node's error carries, or null for any other error. */
export function startProgressOf(error: unknown): StartProgress | null {
  const { metadata } = ((error as Error | null)?.cause ?? {}) as Partial<ServiceError>;
  const output = /^(\d+)\/(\d+)$/.exec(String(metadata?.get(PROGRESS_KEY)[0] ?? ''));
  return output === null ? null : { doneBytes: Number(output[1]), totalBytes: Number(output[2]) };
}

function refusalOf({ doneBytes, totalBytes }: StartProgress): Partial<ServiceError> {
  const metadata = new Metadata();
  metadata.set(PROGRESS_KEY, `${doneBytes}/${totalBytes}`);
  const share = totalBytes === 0 ? '' : `, ${percentOf(doneBytes, totalBytes)} of its store has been read`;
  const details = `it is starting${share}`;
  return { code: status.UNAVAILABLE, details, metadata };
}

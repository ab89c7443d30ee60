/** Binds a gRPC server to its port, and explains a failure to do so. */
import { type Server, ServerCredentials } from '@grpc/grpc-js';
import { TidemarkError } from '../../base/errors.ts';
import type { Tls } from '../tls/tls.ts';
import { admitMembersOnly } from './mutual-tls.ts';

/** Resolves to the bound port, which matters if `listen` names port 0. Rejects with IN_USE or IO_ERROR. */
export function bind(server: Server, listen: string, tls: Tls | null): Promise<number> {
  if (tls !== null) admitMembersOnly(server, tls);
  return new Promise((resolve, reject) => {
    server.bindAsync(listen, ServerCredentials.createInsecure(), (error, port) => {
      if (error === null) resolve(port);
      else reject(bindError(listen, error));
    });
  });
}

function bindError(listen: string, cause: Error): TidemarkError {
  if (/EADDRINUSE/.test(cause.message)) {
    return new TidemarkError('IN_USE', `another process is already listening on ${listen}`, {
      cause,
      nextStep: 'Stop it, or give this storage node another port (--listen HOST:PORT).',
    });
  }
  return new TidemarkError('IO_ERROR', `cannot listen on ${listen}: ${cause.message}`, {
    cause,
    nextStep: 'Use an address of this machine, for example 127.0.0.1:7101 or 0.0.0.0:7101.',
  });
}

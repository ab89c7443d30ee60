/** The endpoints for libSQL's embedded replicas (docs/internals/embedded-replicas.md). */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { ROUTES } from '../../../../src/access/needs.ts';
import { KIB } from '../../../../src/base/limits.ts';
import { splitPointInTime } from '../../../../src/timeline/point-in-time.ts';
import type { ServerPlugin } from '../../../server/server-plugin.ts';
import type { ReplicaSource } from '../api.ts';
import { SessionError } from '../../../session/errors.ts';
import { requireVolume } from '../../../server/access/require.ts';
import { readBody } from '../../../server/hrana/http-body.ts';
import { isReplicaPath, type ReplicaPath } from '../../../server/http/routes.ts';
import type { ServerContext } from '../../../server/http/server-context.ts';
import type { VolumeCall } from '../../../server/http/volume-call.ts';
import type { ReplicaCall } from './call.ts';
import { ClientConnections } from './client-connections.ts';
import { socketIdOf } from './client-socket.ts';
import { readMessage, setErrorStatus } from './grpc-web.ts';
import { handleDescribe, handleExecute } from './statements.ts';
import { handleFrames, handleHello } from './sync.ts';

/** A request for pages holds one number. */
const MAX_SYNC_REQUEST_BYTES = 4 * KIB;

export class ReplicaEndpoints implements ServerPlugin {
  readonly #source: () => ReplicaSource;
  readonly #allowsUnsafeTransactions: boolean;
  #connections: ClientConnections | null = null;

  /** `source` throws UNAVAILABLE while the compute node is starting. */
  constructor(source: () => ReplicaSource, allowsUnsafeTransactions: boolean) {
    this.#source = source;
    this.#allowsUnsafeTransactions = allowsUnsafeTransactions;
  }

  serveVolume(
    context: ServerContext,
    call: VolumeCall,
    path: string,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> | null {
    return request.method === 'POST' && isReplicaPath(path)
      ? this.#handle(context, call, path, request, response)
      : null;
  }

  onError(request: IncomingMessage, response: ServerResponse, error: unknown): undefined {
    setErrorStatus(request, response, error);
  }

  async closeConnections(): Promise<void> {
    await this.#connections?.close();
  }

  async #handle(
    context: ServerContext,
    { volume, caller, settings }: VolumeCall,
    path: ReplicaPath,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    requireVolume(caller, ROUTES[`POST /VOLUME/${path}`].volume, volume);
    if (settings !== undefined) {
      throw new SessionError(
        'BAD_REQUEST',
        'settings in the URL cannot apply to an embedded replica, which reads its own file',
        'remove them from syncUrl',
      );
    }
    const source = this.#source();
    const maxBytes = path.startsWith('proxy.') ? context.limits.maxRequestBytes : MAX_SYNC_REQUEST_BYTES;
    const startedMs = performance.now();
    const body = await readBody(request, maxBytes);
    const { name, pointInTime } = splitPointInTime(volume);
    await context.copies?.().require(caller.grants, name, 'read');
    const call: ReplicaCall = {
      context,
      source,
      allowsUnsafeTransactions: this.#allowsUnsafeTransactions,
      caller,
      name,
      hasPointInTime: pointInTime !== null,
      path,
      socketId: socketIdOf(request, caller),
      startedMs,
      body,
      message: readMessage(body),
      request,
      response,
    };
    this.#connections ??= new ClientConnections(context, source);
    this.#connections.receipts.note(call);
    if (path !== 'proxy.Proxy/Execute') this.#connections.lateStatements.noteRequest(call);
    switch (path) {
      case 'wal_log.ReplicationLog/Hello':
        return handleHello(call);
      case 'wal_log.ReplicationLog/BatchLogEntries':
        return handleFrames(call, 'batch');
      case 'wal_log.ReplicationLog/Snapshot':
        return handleFrames(call, 'stream');
      case 'proxy.Proxy/Describe':
        return handleDescribe(call, this.#connections);
      case 'proxy.Proxy/Execute':
        return handleExecute(call, this.#connections);
      default:
        return path satisfies never;
    }
  }
}

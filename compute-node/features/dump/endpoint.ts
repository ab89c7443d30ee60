/**
 * `GET /VOLUME/dump`: the volume as SQL text, read in one transaction and sent as fast as the client takes
 * it.
 *
 * A dump that fails must never look complete. Before the first chunk it gets an error status, and after it
 * the connection is cut. HTTP/1.0 has no chunks to show that, so there the dump is measured first and its
 * length is announced, which also covers the end of the process.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { markInternal } from '../../../src/base/internal-sql.ts';
import { KIB } from '../../../src/base/limits.ts';
import { runEndpoint } from '../../server/http/endpoints.ts';
import type { ServerPlugin } from '../../server/server-plugin.ts';
import { type DumpOptions, explainDumpError, writeDump } from './dump.ts';
import { type DumpSource, query, StatementError } from '../../sql-client/sql-client.ts';
import { SqlFailure } from '../../engine/api.ts';
import type { Consistency } from '../../session/consistency.ts';
import { SessionError } from '../../session/errors.ts';
import type { SessionStream } from '../../session/session-stream.ts';
import { consistencyOf } from '../../server/http/consistency.ts';
import { drained } from '../../server/http/cursor.ts';
import { canSendTrailers } from '../../server/transport/http-response.ts';
import { onFreshStream } from '../../server/http/stateless.ts';
import { queryOf } from '../../server/transport/request-target.ts';
import type { ServerContext } from '../../server/http/server-context.ts';
import type { VolumeCall } from '../../server/http/volume-call.ts';

const CHUNK_CHARS = 64 * KIB;
/** Well below the 60 seconds that proxies wait for a response to begin. */
const MAX_MEASURING_MS = 30_000;

export const serveDump: ServerPlugin['serveVolume'] = (context, call, path, request, response) =>
  request.method === 'GET' && path === 'dump'
    ? runEndpoint(handleDump, context, call, path, request, response)
    : null;

async function handleDump(
  context: ServerContext,
  call: VolumeCall,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const consistency = consistencyOf(request, call, context.defaultConsistency);
  const keepsRowids = queryOf(request.url ?? '').get('preserve_row_ids') === 'true';
  const options: DumpOptions = { pattern: null, keepsRowids };
  try {
    await onFreshStream(context, { ...call, settings: undefined }, response, async (stream) => {
      const source = snapshotOf(stream, consistency);
      await query(source, 'BEGIN TRANSACTION READONLY');
      const length = canSendTrailers(response)
        ? null
        : await measure(snapshotOf(stream, consistency, true), options);
      await send(source, options, length, response, () =>
        drained(context.budget.hold(call.volume), stream, response),
      );
    });
  } catch (error) {
    const explained = explainDumpError(error);
    throw explained instanceof StatementError ? new SqlFailure(explained.error) : explained;
  }
}

/** Rejects as soon as a statement has run outside the transaction. */
function snapshotOf(stream: SessionStream, consistency: Consistency, isUncounted = false): DumpSource {
  return {
    run: async (statements, onEvent) => {
      const steps = statements.map(({ sql, args = [] }) => ({
        statement: { sql: markInternal(sql), args, namedArgs: [], wantRows: true, isUncounted },
        condition: null,
      }));
      const failures: unknown[] = [];
      const { isAutocommit } = await stream.run({
        steps,
        consistency,
        onEvent: async (event) => {
          if (event.kind === 'step-error') failures.push(new StatementError(event.error, ''));
          // Thrown from here, it would count as a bug of the engine.
          if (failures.length > 0) return;
          try {
            await onEvent(event);
          } catch (error) {
            failures.push(error);
            stream.interrupt();
          }
        },
      });
      if (failures.length > 0) throw failures[0];
      if (isAutocommit) {
        throw new SessionError('UNAVAILABLE', 'the dump lost its snapshot', 'request the dump again');
      }
    },
  };
}

/** Returns the length of the dump in bytes. */
async function measure(source: DumpSource, options: DumpOptions): Promise<number> {
  const untilMs = performance.now() + MAX_MEASURING_MS;
  let length = 0;
  const count = (text: string): void => {
    if (performance.now() > untilMs) {
      throw new SessionError(
        'UNSUPPORTED',
        'this dump is too large for HTTP/1.0, in which a client could not tell it from a part of it',
        'use HTTP/1.1 (`proxy_http_version 1.1` in nginx), or `tidemark export`',
      );
    }
    length += Buffer.byteLength(text);
  };
  await writeDump(source, count, options);
  return length;
}

async function send(
  source: DumpSource,
  options: DumpOptions,
  length: number | null,
  response: ServerResponse,
  untilDrained: () => Promise<void>,
): Promise<void> {
  let pending = '';
  const flush = async (): Promise<void> => {
    if (response.destroyed) throw new SessionError('STREAM_CLOSED', 'the client disconnected');
    if (!response.headersSent) {
      response.strictContentLength = true;
      response.writeHead(200, {
        'content-type': 'text/plain; charset=utf-8',
        'cache-control': 'no-store',
        'x-content-type-options': 'nosniff',
        ...(length === null ? {} : { 'content-length': length }),
      });
    }
    const isTaken = response.write(pending);
    pending = '';
    if (!isTaken) await untilDrained();
  };
  const write = (text: string): Promise<void> | void => {
    pending += text;
    if (pending.length >= CHUNK_CHARS) return flush();
  };
  await writeDump(source, write, options);
  await flush();
  response.end();
}

/** The route of the change stream (docs/guides/changes.md). Every compute node serves it itself. */
import type { ServerResponse } from 'node:http';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { badRequest } from '../../../../src/base/errors.ts';
import type { Timer } from '../../../../src/env/env.ts';
import type { ContinuedStream } from '../switches.ts';
import type { ChangeStreamOptions } from '../change-streams.ts';
import type { ChangeFormat } from '../format/encoder.ts';
import type { ChangeEvent } from '../format/events.ts';
import { SessionError } from '../../../session/errors.ts';
import { drained, errorBody, flagParameter } from '../../../server/admin/http.ts';
import { route, Streamed } from '../../../server/admin/route.ts';
import type { ClusterClock } from '../../../cluster/io/time/cluster-clock.ts';

/** The longest delay that a timer supports. */
const MAX_TIMER_MS = 0x7fff_ffff;
const HEADERS = {
  'content-type': 'application/x-ndjson',
  'cache-control': 'no-store, no-transform',
  // Otherwise nginx holds lines back until its buffer is full.
  'x-accel-buffering': 'no',
} as const;

export const CHANGE_ROUTES = {
  'GET /-/volumes/NAME/changes': route({
    what: 'streams row and schema changes',
    need: { volume: 'read' },
    present: { unless: 'from' },
    accesses: { NAME: 'read' },
    handle: ({ node, name, search, request, client }) => {
      const options = { ...optionsOf(search, request.url ?? ''), subject: client.subject };
      return new Streamed<ChangeEvent>(async (response) =>
        sendChanges(
          await node.features.changes.open(name, options),
          response,
          client.expiresAtMs,
          node.clock,
        ),
      );
    },
  }),
};

function optionsOf(search: URLSearchParams, target: string): ChangeStreamOptions {
  return {
    from: search.get('from') ?? undefined,
    snapshot: flagParameter(search, 'snapshot'),
    net: flagParameter(search, 'net'),
    // `search` keeps only the first value of a parameter.
    tables: new URLSearchParams(target.replace(/^[^?]*/, '')).getAll('table'),
    format: formatOf(search),
  };
}

function formatOf(search: URLSearchParams): ChangeFormat {
  const kind = search.get('format') ?? 'tidemark';
  const [withSchema = false, isKeyed = false, withCursors = false] = ['with-schema', 'keyed', 'cursors'].map(
    (name) => flagParameter(search, name),
  );
  const withTombstones = flagParameter(search, 'tombstones');
  if (withTombstones && !isKeyed) throw badRequest('"tombstones" needs "keyed"');
  if (kind === 'debezium') return { kind, withSchema, isKeyed, withTombstones, withCursors };
  if (kind !== 'tidemark') throw badRequest('"format" must be tidemark or debezium');
  if (withSchema || isKeyed) throw badRequest('"with-schema" and "keyed" need the format debezium');
  return { kind };
}

/** A stream never completes, so its last line is an error, unless the connection breaks. */
async function sendChanges(
  stream: ContinuedStream,
  response: ServerResponse,
  expiresAtMs: number | null,
  clock: ClusterClock,
): Promise<void> {
  let expiry: Timer | undefined;
  const watchExpiry = (atMs: number): void => {
    const leftMs = atMs - clock.nowMs();
    if (leftMs > 0) {
      expiry = nodeTimers.after(Math.min(leftMs, MAX_TIMER_MS), () => watchExpiry(atMs));
      return;
    }
    void stream.close(
      new SessionError(
        'UNAUTHORIZED',
        'the token has expired',
        'resume from the last cursor with a new token',
      ),
    );
  };
  if (expiresAtMs !== null) watchExpiry(expiresAtMs);
  response.once('close', () => void stream.close());
  try {
    if (response.destroyed) return;
    response.writeHead(200, HEADERS).flushHeaders();
    for await (const chunk of stream) if (!response.write(chunk)) await drained(response);
  } catch (error) {
    if (response.destroyed) return;
    response.end(`${JSON.stringify({ kind: 'error', error: errorBody(error) })}\n`);
    throw error;
  } finally {
    expiry?.cancel();
    await stream.close();
  }
}

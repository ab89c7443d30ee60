/**
 * `POST v3/cursor` and `v3-protobuf/cursor` run a batch and stream its entries as the engine produces them. A
 * slow client slows the batch down. A client that stops reading is disconnected, and sooner if other
 * writers wait for it.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { BatchEvent, Step } from '../../engine/api.ts';
import { isReadRequest } from '../../engine/classify-batch.ts';
import { maxUndeliveredBytes } from '../../engine/worker-messages.ts';
import type { Consistency } from '../../session/consistency.ts';
import { reportError } from '../../session/errors.ts';
import { errorOfRepetition } from '../../session/repetition.ts';
import type { SessionStream } from '../../session/session-stream.ts';
import type { StoredSql } from '../../session/stored-sql.ts';
import type { BufferHold } from '../hrana/buffer-budget.ts';
import { decodeBatch } from '../hrana/decode-stmt.ts';
import type { HttpEncoding, Part } from '../hrana/encoding.ts';
import { readBody } from '../hrana/http-body.ts';
import type { StreamRequest } from '../hrana/stream-request.ts';
import { consistencyOf } from './consistency.ts';
import { nativeClientOf } from './native-client.ts';
import { adviseRetry, writeBody } from '../transport/http-reply.ts';
import { canSendTrailers } from '../transport/http-response.ts';
import { sendQueueOf } from '../transport/send-queue.ts';
import { enforcesForeignKeys } from './stateless.ts';
import { noteNativeRequests } from './stream-end.ts';
import { endQuietly, takeStream } from './take-stream.ts';
import { noteIfBug, type ServerContext } from './server-context.ts';
import type { VolumeCall } from './volume-call.ts';

interface CursorBatch {
  readonly steps: readonly Step[];
  readonly consistency: Consistency;
  readonly baton: string;
  /** True for libSQL's native client, which cannot parse the error of a whole batch. */
  readonly readsOnlyStepErrors: boolean;
}

export async function handleCursor<T extends Part>(
  context: ServerContext,
  encoding: HttpEncoding<T>,
  call: VolumeCall,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const bytes = await readBody(request, context.limits.maxRequestBytes);
  const body = encoding.readCursorRequest(bytes);
  const consistency = consistencyOf(request, call, context.defaultConsistency);
  const decode = (sqls: StoredSql): readonly Step[] =>
    decodeBatch(body.batch, { version: 3, sqls, maxConditionDepth: context.limits.maxConditionDepth });
  const decodeFirst = (sqls: StoredSql): StreamRequest => ({ kind: 'batch', steps: decode(sqls) });
  const native = nativeClientOf(context, request);
  const decodeTexts = (sqls: StoredSql): readonly (readonly Step[])[] => [decode(sqls)];
  const received = { bytes, baton: body.baton, native, decodeFirst, decodeTexts };
  const found = await takeStream(context, call, received, request, response);
  if (found === null) return;
  const { taken, isRepeated } = found;
  if (native !== null)
    noteNativeRequests(taken.stream, native, null, () => enforcesForeignKeys(context, call, response));
  let batch: CursorBatch;
  try {
    const steps = decode(taken.sqls);
    const baton = context.httpStreams.baton(taken, steps);
    batch = { steps, consistency, baton, readsOnlyStepErrors: native?.isGo === false };
  } catch (error) {
    endQuietly(context, taken);
    throw isRepeated ? errorOfRepetition(error) : error;
  }
  // Queue the batch on the stream before the next baton can take the stream.
  const done = streamBatch(context, encoding, call, taken.stream, batch, response);
  if (isRepeated) void taken.stream.repeat(null);
  context.httpStreams.rest(taken);
  await done;
}

async function streamBatch<T extends Part>(
  context: ServerContext,
  encoding: HttpEncoding<T>,
  { volume }: VolumeCall,
  stream: SessionStream,
  { steps, consistency, baton, readsOnlyStepErrors }: CursorBatch,
  response: ServerResponse,
): Promise<void> {
  const begin = (): void => {
    if (response.headersSent) return;
    response.writeHead(200, {
      'content-type': encoding.cursorType,
      ...(canSendTrailers(response) ? { trailer: 'tidemark-lsn' } : {}),
    });
    response.write(encoding.cursorHead(baton));
  };
  // A write may be refused, which adds a header.
  if (isReadRequest(steps)) begin();
  const stopper = new AbortController();
  response.once('close', () => {
    if (!response.writableFinished) stopper.abort();
  });
  if (response.destroyed) stopper.abort();
  const onEvent = (event: BatchEvent): void | Promise<void> => {
    if (response.destroyed) return;
    begin();
    const entries: T[] = [];
    encoding.entries(event, (entry) => entries.push(entry));
    if (entries.length > 0 && !writeBody(response, encoding.cursorEntries(entries)))
      return drained(context.budget.hold(volume), stream, response);
  };
  try {
    const jsonForm = encoding.takesJson ? 'lines' : undefined;
    const { lsn } = await stream.run({ steps, onEvent, jsonForm, consistency, signal: stopper.signal });
    begin();
    response.addTrailers({ 'tidemark-lsn': `${lsn}` });
  } catch (error) {
    noteIfBug(context, error, 'a cursor');
    const report = reportError(error);
    if (!response.headersSent) adviseRetry(response, report);
    begin();
    const failure = { ...report, nextStep: report.nextStep ?? undefined };
    if (readsOnlyStepErrors) void onEvent({ kind: 'step-error', step: 0, error: failure });
    else writeBody(response, encoding.cursorEntries([encoding.lastEntry(report)]));
  }
  response.end();
}

/** Resolves when the response's buffer has drained or the client has disconnected. Until then, `hold` counts the rows. */
export function drained(hold: BufferHold, stream: SessionStream, response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    // Node.js sends a response's writes at the end of the tick, and a client that keeps up takes them at once.
    const counting = setImmediate(() => {
      hold.set(response.writableLength + maxUndeliveredBytes());
      if (hold.refuses()) response.destroy();
    });
    const stall = stream.watchStall({
      onStalled: () => response.destroy(),
      progress: () => sendQueueOf(response.socket),
    });
    const go = () => {
      clearImmediate(counting);
      hold.release();
      stall.cancel();
      response.off('drain', go);
      response.off('close', go);
      resolve();
    };
    response.once('drain', go);
    response.once('close', go);
  });
}

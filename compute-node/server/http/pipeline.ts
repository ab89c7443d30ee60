/**
 * `POST v2/pipeline`, `v3/pipeline` and `v3-protobuf/pipeline` run the requests of one stream in order and
 * return their results together. The whole body is decoded first, so that a malformed one has no effect. Once
 * the stream has been taken, a response with status 400 or higher ends it.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import { reportError, SessionError } from '../../session/errors.ts';
import { errorOfRepetition } from '../../session/repetition.ts';
import type { StoredSql } from '../../session/stored-sql.ts';
import type { RequestText } from '../../session/transaction-effect.ts';
import { decodePipeline } from '../hrana/decode-pipeline.ts';
import type { HttpEncoding, Part } from '../hrana/encoding.ts';
import { readBody } from '../hrana/http-body.ts';
import { asArray, asObject } from '../hrana/json-read.ts';
import {
  decodeStreamRequest,
  performStreamRequest,
  type StreamRequest,
  scriptsOf,
  textsOf,
} from '../hrana/stream-request.ts';
import type { HranaVersion } from '../hrana/version.ts';
import { adviseRetry, reply } from '../transport/http-reply.ts';
import { releaseWhenTaken } from './account.ts';
import { consistencyOf } from './consistency.ts';
import { baseUrlOf, closesTransaction, nativeClientOf, staysInTransaction } from './native-client.ts';
import { RustTransactions } from './rust-transactions.ts';
import { noteIfBug, type ServerContext } from './server-context.ts';
import { enforcesForeignKeys } from './stateless.ts';
import { noteLastRequests, noteNativeRequests, settingsToKeep } from './stream-end.ts';
import { endQuietly, takeStream } from './take-stream.ts';
import type { VolumeCall } from './volume-call.ts';

export async function handlePipeline<T extends Part>(
  context: ServerContext,
  { version, encoding }: { readonly version: HranaVersion; readonly encoding: HttpEncoding<T> },
  call: VolumeCall,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const bytes = await readBody(request, context.limits.maxRequestBytes);
  const body = encoding.readPipeline(bytes);
  const consistency = consistencyOf(request, call, context.defaultConsistency);
  const { maxConditionDepth } = context.limits;
  const decodeFirst = (sqls: StoredSql): StreamRequest | null => {
    const first = asObject(asArray(body.requests, 'requests')[0], 'requests[0]');
    return decodeStreamRequest(first.type, first, { version, sqls, maxConditionDepth });
  };
  const native = nativeClientOf(context, request);
  const decodeTexts = (sqls: StoredSql): readonly RequestText[] | null => {
    const { requests } = decodePipeline(body.requests, { version, sqls, maxConditionDepth });
    if (requests.some(({ kind }) => kind === 'refused')) return null;
    return requests.flatMap((entry) => (entry.kind === 'perform' ? textsOf(entry.request) : []));
  };
  const received = { bytes, baton: body.baton, native, decodeFirst, decodeTexts };
  const found = await takeStream(context, call, received, request, response);
  if (found === null) return;
  const { taken, isRepeated } = found;
  // Only this response carries the next baton, so the stream is useless if the client disconnects.
  const onGone = () => {
    if (!response.writableFinished) context.httpStreams.end(taken).catch(() => undefined);
  };
  response.once('close', onGone);
  if (response.destroyed) return onGone();
  const account = context.budget.account(call.volume, response);
  try {
    const decode = { version, sqls: taken.sqls, maxConditionDepth };
    const { requests, closes } = decodePipeline(body.requests, decode);
    const toPerform = requests.flatMap((entry) => (entry.kind === 'perform' ? entry.request : []));
    const scripts = native === null ? [] : toPerform.flatMap(scriptsOf);
    const lastRequests = closes ? toPerform.flatMap(textsOf) : null;
    const enforcesByDefault = (): Promise<boolean> => enforcesForeignKeys(context, call, response);
    if (native !== null) noteNativeRequests(taken.stream, native, lastRequests, enforcesByDefault);
    else if (lastRequests !== null) noteLastRequests(taken.stream, lastRequests);
    // The native client's stream stays open for as long as it has a transaction.
    const isPostponed =
      closes && native !== null && staysInTransaction(scripts, await taken.stream.isAutocommit());
    const rust = native && new RustTransactions(context, call, request, native);
    const refusal =
      isPostponed && native.origin === null ? closesTransaction() : (rust?.refusalOf(scripts) ?? null);
    const results: T[] = [];
    let resultBytes = 0;
    let lsn: Lsn = NO_LSN;
    for (const entry of requests) {
      let result: T;
      try {
        if (entry.kind === 'refused') throw entry.error;
        if (entry.kind === 'perform' && (refusal !== null || !taken.stream.isOpen))
          throw refusal ?? closedEarly();
        const performed =
          entry.kind === 'answered'
            ? { answer: { type: entry.type }, lsn: NO_LSN }
            : await performStreamRequest(taken.stream, entry.request, {
                encoding,
                consistency,
                account,
                maxResponseBytes: context.limits.maxResponseBytes - resultBytes,
              });
        if (performed.lsn > lsn) lsn = performed.lsn;
        result = encoding.answered(performed.answer);
      } catch (error) {
        noteIfBug(context, error, 'a pipeline request');
        result = encoding.failed(
          adviseRetry(response, reportError(isRepeated ? errorOfRepetition(error) : error)),
        );
      }
      results.push(result);
      resultBytes += result.length;
      account.keep(result.length);
    }
    if (isRepeated) await taken.stream.repeat(null);
    const next =
      native?.origin == null || !native.mayKeep
        ? native
        : { ...native, kept: await settingsToKeep(taken.stream, scripts, enforcesByDefault) };
    if (next !== null) rust?.noteKept(next);
    let baton: string | null = null;
    if (closes && (!isPostponed || (await taken.stream.isAutocommit()))) {
      endQuietly(context, taken, true);
    } else {
      baton = context.httpStreams.baton(taken);
      context.httpStreams.rest(taken);
    }
    const baseUrl = next && baseUrlOf(request, { ...next, baton: closes ? baton : null });
    releaseWhenTaken(context, response, account);
    const headers = lsn === NO_LSN ? [] : ['tidemark-lsn', `${lsn}`];
    reply(response, 200, encoding.contentType, encoding.pipeline(baton, results, lsn, baseUrl), headers);
  } catch (error) {
    account.release();
    endQuietly(context, taken);
    throw isRepeated ? errorOfRepetition(error) : error;
  }
}

function closedEarly(): SessionError {
  return new SessionError('STREAM_CLOSED', 'the stream was closed before this request ran');
}

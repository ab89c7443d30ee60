/**
 * Answers a regular client's pipeline without a stream, if it is one `execute` or `batch` that takes the short path.
 *
 * Invariant: the only error reported here is that of a commit. Any other request goes the usual way, and has had no
 * effect until then.
 */
import type { ServerResponse } from 'node:http';
import { TLSSocket } from 'node:tls';
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import { holderOf } from '../../../src/base/fair-shares.ts';
import type { BatchEvent, Step } from '../../engine/api.ts';
import { claimsToBePeer } from '../../peers/peer-key.ts';
import { isExpected, reportError } from '../../session/errors.ts';
import { StoredSql } from '../../session/stored-sql.ts';
import { connector } from '../../session/volume-sessions.ts';
import { mayReadCounts } from '../../session/write-counts.ts';
import { ResultCollector } from '../hrana/collect-result.ts';
import { decodePipeline, type PipelineRequest } from '../hrana/decode-pipeline.ts';
import type { Part } from '../hrana/encoding.ts';
import { arrivedBody } from '../hrana/http-body.ts';
import type { JsonObject } from '../hrana/json-read.ts';
import { stepsOf } from '../hrana/stream-request.ts';
import { ANY_ORIGIN, reply } from '../transport/http-reply.ts';
import type { ServerRequest } from '../transport/http-request.ts';
import { releaseWhenTaken } from './account.ts';
import { type ClientHead, clientKeyOf } from './regular-clients.ts';
import { noteIfBug, type ServerContext } from './server-context.ts';
import type { VolumeCall } from './volume-call.ts';

/** A longer body has too many steps or too long a value for the short path. */
const MAX_BODY_BYTES = 32 * 1_024;

interface WholeRequest {
  readonly type: 'execute' | 'batch';
  readonly steps: readonly Step[];
  readonly requests: readonly PipelineRequest[];
}

/** Call it for a pipeline that has closed its own stream, and has taken the short path with strong consistency. */
export function noteRegularClient(
  context: ServerContext,
  { version, encoding }: Pick<ClientHead, 'version' | 'encoding'>,
  call: VolumeCall,
  request: ServerRequest,
): void {
  const { volume, caller, place, settings } = call;
  const { headers, socket, sentTarget } = request;
  // The usual way does something for each of these requests: it counts, decompresses, resolves or applies.
  const isCounted = context.tls !== null && !(socket instanceof TLSSocket);
  if (isCounted || claimsToBePeer(headers) || headers['content-encoding'] !== undefined) return;
  if (request.isVolumeProvisional || place !== null || volume.includes('@') || (settings?.size ?? 0) > 0)
    return;
  context.regularClients.note(clientKeyOf(sentTarget, request), {
    target: sentTarget,
    volume,
    authorization: headers.authorization,
    caller,
    version,
    encoding,
    connect: connector(context.resolveVolume, volume, {
      isNearby: false,
      grants: caller.grants,
      client: caller,
    }),
  });
}

/** Returns null, or resolves with false, if the request must go the usual way. */
export function tryShortPipeline(
  context: ServerContext,
  request: ServerRequest,
  response: ServerResponse,
): Promise<boolean> | null {
  const { regularClients } = context;
  if (!regularClients.mayHave(request.url ?? '') || request.method !== 'POST' || response.destroyed)
    return null;
  const key = clientKeyOf(request.url ?? '', request);
  const client = regularClients.find(key);
  const connection = client?.spare.current;
  if (client === null || connection == null) return null;
  const { head } = client;
  request.holder = holderOf(head.volume);
  const whole = readWhole(context, head, request);
  // The short path takes no batch that leaves state. Only a stream checks the counts that one reads.
  if (whole === null || mayReadCounts(whole.steps)) return null;
  const result = connection.tryShort?.(whole.steps, head.encoding.takesJson ? 'list' : undefined);
  if (result == null) return null;
  context.sockets.assign(request.socket, request.holder);
  client.isUsed = true;
  client.waiting += 1;
  const finish = (lsn: Lsn | null, failure?: unknown): boolean => {
    client.waiting -= 1;
    regularClients.release(client, key);
    if (lsn !== null)
      answer(context, head, whole, failure === undefined ? result.events : { failure }, lsn, response);
    return lsn !== null;
  };
  return result.released.then(finish, (failure: unknown) => finish(NO_LSN, failure));
}

/** Leaves the body in the request, so that the usual way need not parse it again. */
function readWhole(context: ServerContext, head: ClientHead, request: ServerRequest): WholeRequest | null {
  const bytes = arrivedBody(request, Math.min(MAX_BODY_BYTES, context.limits.maxRequestBytes));
  if (bytes === null) return null;
  request.taken = { bytes, body: null };
  try {
    const body = head.encoding.readPipeline(bytes);
    request.taken = { bytes, body };
    return body.baton == null ? decodeWhole(context, head, body) : null;
  } catch (error) {
    if (isExpected(error)) return null;
    throw error;
  }
}

/** Returns null unless the pipeline is one `execute` or `batch`, after requests that need no database, and `close`. */
function decodeWhole(context: ServerContext, { version }: ClientHead, body: JsonObject): WholeRequest | null {
  const sqls = new StoredSql(context.sessions.limits);
  const { maxConditionDepth } = context.limits;
  const { requests, closes } = decodePipeline(body.requests, { version, sqls, maxConditionDepth });
  const at = requests.findIndex(({ kind }) => kind !== 'answered');
  const entry = requests[at];
  if (!closes || at !== requests.length - 2 || entry?.kind !== 'perform') return null;
  const { request } = entry;
  if (request.kind !== 'execute' && request.kind !== 'batch') return null;
  return { type: request.kind, steps: stepsOf(request), requests };
}

function answer(
  context: ServerContext,
  { volume, encoding }: ClientHead,
  { type, steps, requests }: WholeRequest,
  outcome: readonly BatchEvent[] | { readonly failure: unknown },
  lsn: Lsn,
  response: ServerResponse,
): void {
  const account = context.budget.account(volume, response);
  let performed: Part;
  try {
    if ('failure' in outcome) throw outcome.failure;
    const collector = new ResultCollector(encoding, {
      account,
      maxBytes: context.limits.maxResponseBytes,
      stop,
    });
    for (const event of outcome) collector.onEvent(event);
    const result =
      type === 'execute' ? collector.stmtResult(true) : collector.batchResult(steps.length, true);
    performed = encoding.answered({ type, result });
  } catch (error) {
    noteIfBug(context, error, 'a pipeline request');
    performed = encoding.failed(reportError(error));
  }
  const results = requests.map((entry) =>
    entry.kind === 'answered' ? encoding.answered({ type: entry.type }) : performed,
  );
  releaseWhenTaken(context, response, account);
  const headers = lsn === NO_LSN ? ANY_ORIGIN : [...ANY_ORIGIN, 'tidemark-lsn', `${lsn}`];
  reply(response, 200, encoding.contentType, encoding.pipeline(null, results, lsn), headers);
}

/** The batch has ended before its result is collected. */
function stop(): void {}

/**
 * Finds the stream for an HTTP request: the one that its baton names, on this or another compute node, or a
 * new one. Behind a load balancer each request may reach a different node.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { LOST_HEADER, NOT_RUN_HEADER, REPEATED_HEADER } from '../../../src/access/proxy-protocol.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import { outcomeLostWithNode } from '../../engine/outcome.ts';
import { RESPONDER_HEADER } from '../../peers/peer-key.ts';
import { NodeStopping, SessionError } from '../../session/errors.ts';
import { failedRepetition, transactionLostWithNode } from '../../session/repetition.ts';
import type { RequestText } from '../../session/transaction-effect.ts';
import type { SessionStream } from '../../session/session-stream.ts';
import { LostStoredSql, StoredSql } from '../../session/stored-sql.ts';
import { connector } from '../../session/volume-sessions.ts';
import { isReadOnly } from '../access/require.ts';
import { passToLabel } from './at-label.ts';
import type { BatonClaim } from './baton.ts';
import type { Replacement, StreamLoss } from './baton-recovery.ts';
import { settingsFor } from './client-settings.ts';
import type { NativeClient } from './native-client.ts';
import { asString } from '../hrana/json-read.ts';
import type { StreamRequest } from '../hrana/stream-request.ts';
import type { HttpStream } from './streams.ts';
import { NodeGone } from '../peers/proxy-request.ts';
import { noteIfBug, type ServerContext } from './server-context.ts';
import type { VolumeCall } from './volume-call.ts';

const START_TIMEOUT_MS = 10_000;
const START_POLL_MS = 50;

interface StreamRequestBody {
  /** The decompressed body, which is sent on if the request is proxied. */
  readonly bytes: Uint8Array;
  readonly baton: unknown;
  readonly native: NativeClient | null;
  /** Decodes the first request for a stream with this stored SQL. Returns null if it needs no database. */
  decodeFirst(sqls: StoredSql): StreamRequest | null;
  /** Decodes the batches and scripts of all requests. Returns null if one of them would be refused. */
  decodeTexts(sqls: StoredSql): readonly RequestText[] | null;
}

export interface TakenStream {
  readonly taken: HttpStream;
  /** If true, the stream only reads until the caller ends that with `repeat(null)`. */
  readonly isRepeated: boolean;
}

/** Returns null if the request was proxied, or if its client left while the volume opened. A new stream is already connected, so its volume exists. */
export async function takeStream(
  context: ServerContext,
  call: VolumeCall,
  body: StreamRequestBody,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<TakenStream | null> {
  const { httpStreams } = context;
  const { volume, caller, place } = call;
  const { bytes, native } = body;
  const baton = body.baton ?? native?.baton;
  if (!httpStreams.isReady) await awaitStart(context, baton == null ? 0 : START_TIMEOUT_MS);
  const claim = baton == null ? null : httpStreams.claim(asString(baton, 'baton'), caller.subject);
  if (context.sessions.isStopping && (claim?.isReplaceable ?? true)) throw refuseAsStopping(response);
  let isRepeated = call.isRepeated === true;
  let replacement: Replacement | null = null;
  if (claim !== null && !isRepeated) {
    let loss: StreamLoss;
    if (isDeclaredLost(claim, request)) {
      httpStreams.abandon(claim);
      loss = 'node-gone';
    } else if (claim.elsewhere === null) {
      const found = httpStreams.take(volume, claim);
      if (typeof found !== 'string') {
        // The baton came with the last response, so the client has received that response.
        found.stream.acknowledge();
        return { taken: found, isRepeated };
      }
      loss = found;
    } else {
      const gone = caller.isProxied
        ? undefined
        : await proxy(context, call, claim.elsewhere, bytes, request, response);
      if (gone === null) return null;
      declareLost(call, claim, response);
      isRepeated = gone?.mayHaveBegun === true && !isReadOnly(caller);
      if (isRepeated && call.isFromProxy !== true) throw outcomeLostWithNode(gone);
      // A request is forwarded with another node's baton only to replace its stream at a labeled node.
      loss = caller.isProxied && place === null ? 'misrouted' : 'node-gone';
    }
    if (!isRepeated) replacement = replace(context, call, claim, loss, body);
  } else if (claim?.elsewhere != null && !claim.isReplaceable && !caller.isProxied) {
    // The first attempt may not have reached the owner, which alone can roll the transaction back.
    if ((await proxy(context, call, claim.elsewhere, bytes, request, response)) === null) return null;
    declareLost(call, claim, response);
  }
  const texts = isRepeated ? decoded(new LostStoredSql(context.sessions.limits), body.decodeTexts) : null;
  if (isRepeated && claim !== null) {
    httpStreams.abandon(claim);
    if (!claim.isReplaceable) throw lostInFlight(claim, texts, response);
    replacement = { hadTransaction: false, isReported: false };
  }
  if (place !== null && (await passToLabel(context, { ...call, isRepeated }, bytes, request, response)))
    return null;
  const isPlain =
    !isRepeated && place === null && native === null && replacement === null && call.settings === undefined;
  const owner =
    isPlain && !volume.includes('@') && !caller.isProxied && caller.group === undefined ? caller : null;
  const taken = httpStreams.open(volume, caller.subject, owner, () => openStream(context, call, native));
  if (replacement !== null) taken.stream.replaceAnother(replacement);
  if (isRepeated) await taken.stream.repeat(texts?.length === 1 ? 'alone' : 'with-others');
  try {
    if (!taken.stream.isConnected) await taken.stream.open();
  } catch (error) {
    endQuietly(context, taken);
    throw isRepeated ? outcomeLostWithNode(error) : error;
  }
  if (isRepeated) response.setHeader(REPEATED_HEADER, 'yes');
  if (!response.destroyed) return { taken, isRepeated };
  endQuietly(context, taken);
  return null;
}

/** Returns the error for a request that a stopping node does not begin, and marks the response as that. */
export function refuseAsStopping(response: ServerResponse): SessionError {
  response.setHeader(NOT_RUN_HEADER, 'yes');
  // Without this header, a node that has proxied the request takes this one for gone, and serves the request itself.
  response.removeHeader(RESPONDER_HEADER);
  response.setHeader('connection', 'close');
  return new NodeStopping();
}

/** An owner that does not respond may come back, and would then commit a part of the transaction. */
function declareLost({ isFromProxy }: VolumeCall, claim: BatonClaim, response: ServerResponse): void {
  if (isFromProxy && !claim.isReplaceable) response.setHeader(LOST_HEADER, claim.stream.toString(36));
}

function isDeclaredLost({ stream }: BatonClaim, { headers }: IncomingMessage): boolean {
  const lost = headers[LOST_HEADER];
  return typeof lost === 'string' && lost.split(',').includes(stream.toString(36));
}

function replace(
  context: ServerContext,
  { isFromProxy }: VolumeCall,
  claim: BatonClaim,
  loss: StreamLoss,
  body: StreamRequestBody,
): Replacement {
  try {
    return context.httpStreams.replace(
      claim,
      loss,
      decoded(new StoredSql(context.sessions.limits), body.decodeFirst),
    );
  } catch (error) {
    // Behind the proxy, a client does not know of compute nodes, so the loss of one is a failover to it.
    throw isFromProxy && claim.isInTransaction && loss === 'node-gone' ? transactionLostWithNode() : error;
  }
}

/** Returns the error for a repeated request whose stream had a transaction or other state. */
function lostInFlight(
  claim: BatonClaim,
  texts: readonly RequestText[] | null,
  response: ServerResponse,
): Error {
  response.setHeader(REPEATED_HEADER, 'yes');
  if (texts === null || texts.length > 1 || !claim.isInTransaction) return outcomeLostWithNode();
  return failedRepetition(texts[0] ?? [], 'alone', true);
}

export function openStream(
  { sessions, resolveVolume }: ServerContext,
  call: VolumeCall,
  native: NativeClient | null = null,
): SessionStream {
  const { volume, caller, place } = call;
  const options = { isNearby: place !== null, grants: caller.grants, client: caller };
  const kind = native === null ? 'streams' : native.isGo || native.origin === null ? 'unseen' : 'native';
  const settings = settingsFor(call, caller, kind, native?.kept);
  return sessions.open(connector(resolveVolume, volume, options), settings, volume);
}

/**
 * A node that is starting lets a request with a baton wait. A refusal would leave the stream's transaction open on
 * another node, and a client whose ROLLBACK was refused would go on writing in it.
 */
export async function awaitStart(
  { httpStreams }: ServerContext,
  timeoutMs = START_TIMEOUT_MS,
): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs;
  for (;;) {
    try {
      return await httpStreams.getReady();
    } catch (error) {
      if (!isTidemarkError(error, 'UNAVAILABLE') || performance.now() >= deadlineMs) throw error;
      await sleep(START_POLL_MS);
    }
  }
}

export function endQuietly(context: ServerContext, taken: HttpStream, isClosed = false): void {
  context.httpStreams
    .end(taken, isClosed)
    .catch((error: unknown) => noteIfBug(context, error, 'closing a stream'));
}

/** Proxies the request. Returns null if the node has responded, and otherwise the reason why not. */
async function proxy(
  { requestProxy, logger }: ServerContext,
  { caller }: VolumeCall,
  to: NonNullable<BatonClaim['elsewhere']>,
  body: Uint8Array,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<NodeGone | null> {
  try {
    await requestProxy.pass({ to, client: caller, body, request, response });
    return null;
  } catch (error) {
    if (!(error instanceof NodeGone)) throw error;
    logger.log('info', 'the compute node that owns a stream does not respond', { error });
    return error;
  }
}

/** Returns null if a stream with this stored SQL would refuse the request. */
function decoded<T>(sqls: StoredSql, decode: (sqls: StoredSql) => T | null): T | null {
  try {
    return decode(sqls);
  } catch (error) {
    if (error instanceof SessionError) return null;
    throw error;
  }
}

/**
 * Finds the stream for an HTTP request: the one that its baton names, on this or another compute node, or a
 * new one. Behind a load balancer each request may reach a different node.
 *
 * A stream that is gone and had nothing to lose is replaced by a new one, because libSQL's native client
 * keeps sending its last baton, even after an error. For the same reason any other stream that is gone is
 * replaced when the client sends ROLLBACK, or a read or BEGIN after its baton was refused. The new
 * stream refuses writes until the client has ended its lost transaction.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { SessionError } from '../../session/errors.ts';
import { onlyReads, transactionEffect } from '../../session/transaction-effect.ts';
import { connector } from '../../session/volume-sessions.ts';
import { passToLabel } from './at-label.ts';
import type { BatonClaim } from './baton.ts';
import { asString, type JsonObject } from '../hrana/json-read.ts';
import type { HttpStream } from './streams.ts';
import { NodeGone } from '../peers/proxy-request.ts';
import { noteIfBug, type ServerContext } from './server-context.ts';
import type { VolumeCall } from './volume-call.ts';

interface StreamRequestBody {
  /** The decompressed body, which is sent on if the request is proxied. */
  readonly bytes: Uint8Array;
  readonly read: JsonObject;
}

/** Returns null if the request was proxied. A new stream is already connected, so its volume exists. */
export async function takeStream(
  context: ServerContext,
  call: VolumeCall,
  { bytes, read }: StreamRequestBody,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<HttpStream | null> {
  const { httpStreams } = context;
  const { volume, caller, place } = call;
  if (!httpStreams.isReady) await httpStreams.getReady();
  const claim = read.baton == null ? null : httpStreams.claim(asString(read.baton, 'baton'), caller.subject);
  const isReported = claim !== null && httpStreams.wasReportedLost(claim);
  const acceptsLoss = claim?.isReplaceable === false && acceptsLostStream(read, isReported);
  if (claim?.elsewhere === null) {
    const taken = httpStreams.take(volume, claim, acceptsLoss);
    // The baton came with the last response, so the client has received that response.
    taken?.stream.acknowledge();
    if (taken !== null) return taken;
  } else if (claim !== null) {
    if (!caller.isProxied && (await proxy(context, call, claim.elsewhere, bytes, request, response)))
      return null;
    // A request is forwarded with another node's baton only to replace its stream at a labeled node.
    if (!(claim.isReplaceable || acceptsLoss) || (caller.isProxied && place === null)) {
      httpStreams.noteReportedLost(claim);
      throw streamLost();
    }
  }
  if (await passToLabel(context, call, bytes, request, response)) return null;
  const connect = connector(context.resolveVolume, volume, {
    isNearby: place !== null,
    grants: caller.grants,
    client: caller,
  });
  const taken = httpStreams.open(volume, caller.subject, connect);
  if (claim !== null) taken.stream.replaceAnother({ hadTransaction: acceptsLoss, isReported });
  try {
    await taken.stream.open();
  } catch (error) {
    endQuietly(context, taken);
    throw error;
  }
  return taken;
}

export function endQuietly(context: ServerContext, taken: HttpStream): void {
  context.httpStreams.end(taken).catch((error: unknown) => noteIfBug(context, error, 'closing a stream'));
}

/** Proxies the request. Returns false if the node is gone and has not received it. */
async function proxy(
  { requestProxy, logger }: ServerContext,
  { caller }: VolumeCall,
  to: NonNullable<BatonClaim['elsewhere']>,
  body: Uint8Array,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<boolean> {
  try {
    await requestProxy.pass({ to, client: caller, body, request, response });
    return true;
  } catch (error) {
    if (!(error instanceof NodeGone)) throw error;
    logger.log('info', 'the compute node that owns a stream does not respond', { error });
    if (error.mayHaveBegun) throw error.asUnknown();
    return false;
  }
}

/** Looks at the first statement of a cursor or a pipeline. The body has not been validated yet. */
function acceptsLostStream(body: JsonObject, isReported: boolean): boolean {
  type Statement = { readonly sql?: unknown };
  type Request = Statement & {
    readonly stmt?: Statement;
    readonly batch?: { readonly steps?: readonly { readonly stmt?: Statement }[] };
  };
  const first = (Array.isArray(body.requests) ? body.requests[0] : body) as Request | null | undefined;
  const sql = (first?.batch?.steps?.[0]?.stmt ?? first?.stmt ?? first)?.sql;
  if (typeof sql !== 'string') return false;
  const effect = transactionEffect(sql);
  return effect === 'rollback' || (isReported && (effect === 'begin' || onlyReads(sql)));
}

function streamLost(): SessionError {
  return new SessionError(
    'STREAM_EXPIRED',
    'the stream was lost with the compute node that owned it; any open transaction was rolled back',
    'send a request without a baton to open a new stream, and retry the transaction',
  );
}

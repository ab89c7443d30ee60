/** Proxies admin requests that only a volume's primary can handle to that primary. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { nodeClock } from '../../../src/adapters/clock.ts';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { hasCodeIn, MOVED } from '../../../src/base/retry-codes.ts';
import { VolumeHeld } from '../../cluster/io/primary-survey.ts';
import { retryUntilDeadline } from '../../cluster/io/retry.ts';
import type { JsonObject } from '../hrana/json-read.ts';
import type { ClusterMember } from '../peers/member.ts';
import { NodeGone } from '../peers/proxy-request.ts';

/** Proxies the request. `body` is null to stream it from the client. Rejects with NodeGone. */
export type ProxyToPrimary = (
  to: Pick<ClusterMember, 'incarnation' | 'url'>,
  body: Uint8Array | null,
) => Promise<void>;

interface AdminExchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** Null if there are no other compute nodes. */
  readonly proxy: ProxyToPrimary | null;
}

/** How long to retry while the volume moves or its primary does not respond. */
const PRIMARY_TIMEOUT_MS = 15_000;
const RETRY_MS = 100;

/**
 * Runs `work`, and proxies the request if another node is the primary. `body` is the parsed body, or null if
 * `work` reads it itself. Work that meets a failover before it has responded is retried. Rejects as `work`
 * does, but with VOLUME_HELD only if the request cannot be proxied.
 */
export function atPrimary(
  { request, response, proxy }: AdminExchange,
  body: JsonObject | null,
  work: () => Promise<void>,
): Promise<void> {
  const mayRepeat = (error: unknown): boolean =>
    hasCodeIn(error, MOVED) &&
    !response.headersSent &&
    (body !== null || !request.readableDidRead) &&
    (proxy !== null || !(error instanceof VolumeHeld));
  const policy = { timeoutMs: PRIMARY_TIMEOUT_MS, pauseMs: RETRY_MS, shouldRetry: mayRepeat };
  return retryUntilDeadline({ clock: nodeClock, timers: nodeTimers }, policy, async () => {
    try {
      await work();
    } catch (error) {
      if (!(error instanceof VolumeHeld) || proxy === null || !mayRepeat(error)) throw error;
      const { computeId: incarnation, url } = error.primary;
      await proxy({ incarnation, url }, bytesOf(request, body)).catch((failure: unknown) => {
        if (!(failure instanceof NodeGone)) throw failure;
        // Storage nodes report a dead primary as alive until its last heartbeat has aged, so retry.
        throw failure.mayHaveBegun ? primaryGoneError(failure, request) : error;
      });
    }
  });
}

function bytesOf({ method }: IncomingMessage, body: JsonObject | null): Uint8Array | null {
  if (body !== null) return Buffer.from(JSON.stringify(body));
  return method === 'GET' ? new Uint8Array() : null;
}

function primaryGoneError(cause: NodeGone, { method }: IncomingMessage): TidemarkError {
  const message = "the volume's primary disconnected before it responded";
  return method === 'GET'
    ? new TidemarkError('UNAVAILABLE', message, { cause, nextStep: 'Retry the request.' })
    : new TidemarkError('OUTCOME_UNKNOWN', `${message}: the operation may or may not have been applied`, {
        cause,
        nextStep: 'It may still be applied later. Retry only if a repetition is harmless.',
      });
}

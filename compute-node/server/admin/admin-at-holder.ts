/** What only the compute node can do that holds the volume, asked of any: the whole request is passed on to it. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { VolumeHeld } from '../../cluster/io/holder.ts';
import { MOVED } from '../../cluster/io/while-moving.ts';
import type { JsonObject } from '../hrana/json-read.ts';
import type { ClusterMember } from '../peers/member.ts';
import { NodeGone } from '../peers/pass-on.ts';

/** Rejects NodeGone. `body`: null where it is still to come from the client. */
export type PassOn = (to: Pick<ClusterMember, 'life' | 'url'>, body: Uint8Array | null) => Promise<void>;

export interface AdminExchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** null: there are no other compute nodes. */
  readonly passOn: PassOn | null;
}

/** How long a volume may have a holder that does not answer. */
const HOLDER_TIMEOUT_MS = 15_000;
const RETRY_MS = 100;

/**
 * `body`: as `work` has read it, null where it reads for itself. Rejects what `work` does; VOLUME_HELD only
 * where the request cannot be passed on. Work that meets a failover before it has responded runs again.
 */
export async function atHolder(
  { request, response, passOn }: AdminExchange,
  body: JsonObject | null,
  work: () => Promise<void>,
): Promise<void> {
  const untilMs = performance.now() + HOLDER_TIMEOUT_MS;
  for (;;) {
    try {
      return await work();
    } catch (error) {
      const hasMoved = isTidemarkError(error) && MOVED.includes(error.code);
      if (!hasMoved || response.headersSent || (body === null && request.readableDidRead)) throw error;
      if (!(error instanceof VolumeHeld)) {
        if (performance.now() >= untilMs) throw error;
        await sleep(RETRY_MS);
        continue;
      }
      if (passOn === null) throw error;
      const { computeId: life, url } = error.holder;
      try {
        return await passOn({ life, url }, bytesOf(request, body));
      } catch (failure) {
        if (!(failure instanceof NodeGone)) throw failure;
        if (failure.mayHaveBegun) throw wentAway(failure, request);
        // Its signs of life last a moment longer than itself.
        const isSpent = body === null && request.readableDidRead;
        if (isSpent || performance.now() >= untilMs) throw error;
        await sleep(RETRY_MS);
      }
    }
  }
}

function bytesOf({ method }: IncomingMessage, body: JsonObject | null): Uint8Array | null {
  if (body !== null) return Buffer.from(JSON.stringify(body));
  return method === 'GET' ? new Uint8Array() : null;
}

function wentAway(cause: NodeGone, { method }: IncomingMessage): TidemarkError {
  const message = 'the compute node that holds the volume went away before it answered';
  return method === 'GET'
    ? new TidemarkError('UNAVAILABLE', message, { cause, nextStep: 'Try again.' })
    : new TidemarkError('OUTCOME_UNKNOWN', `${message}: what it was asked to do may be done, or not`, {
        cause,
        nextStep: 'Look at the volume before you ask again.',
      });
}

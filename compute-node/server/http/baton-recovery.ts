/**
 * Decides whether a new stream replaces one that its client cannot continue. libSQL's native client keeps
 * sending its last baton, even after an error, so a refusal must not be final.
 *
 * A stream that had nothing to lose is replaced silently. Any other is replaced when the client sends
 * ROLLBACK, or a read or BEGIN after its baton was refused. The new stream then refuses writes until the
 * client has ended its lost transaction.
 */
import { BoundedMap } from '../../../src/base/bounded-map.ts';
import { SessionError } from '../../session/errors.ts';
import { transactionEffect } from '../../engine/sql/transaction-statement.ts';
import { onlyReads } from '../../session/transaction-effect.ts';
import type { StreamRequest } from '../hrana/stream-request.ts';
import { type BatonClaim, invalidBaton } from './baton.ts';

/** The size limit of each list of past streams or batons that a compute node keeps. */
export const MAX_REMEMBERED_STREAMS = 10_000;

/** The reason why a baton does not lead to a stream. */
export type StreamLoss =
  /** This node has no record of the stream. */
  | 'unknown'
  /** A request has ended the stream. This request may be a repeat of that one. */
  | 'ended'
  | 'expired'
  /** The stream is one request ahead: a proxy can lose a response, and with it the next baton. */
  | 'missed-response'
  | 'node-gone'
  /** The request was proxied to this node, although its baton names another. */
  | 'misrouted';

/** What the new stream must know about the one that it replaces. */
export interface Replacement {
  readonly hadTransaction: boolean;
  readonly isReported: boolean;
}

export class BatonRecovery {
  readonly #streamIdleMs: number;
  /** The batons that this node has refused, oldest first. */
  readonly #refused = new BoundedMap<bigint, true>(MAX_REMEMBERED_STREAMS);

  constructor(streamIdleMs: number) {
    this.#streamIdleMs = streamIdleMs;
  }

  /**
   * `first` is the first request that the new stream would run. Throws BATON_INVALID, BATON_REUSED or
   * STREAM_EXPIRED if no stream may replace the lost one.
   */
  decide(claim: BatonClaim, loss: StreamLoss, first: StreamRequest | null): Replacement {
    const baton = (claim.stream << 64n) | claim.turn;
    const isReported = this.#refused.has(baton);
    const hadTransaction = !claim.isReplaceable;
    const mustRefuse =
      loss === 'ended' || loss === 'misrouted' || (loss === 'missed-response' && !isReported);
    if (!mustRefuse && (!hadTransaction || acceptsLoss(first, isReported)))
      return { hadTransaction, isReported };
    if (loss === 'ended') throw invalidBaton();
    this.#refused.set(baton, true);
    if (loss === 'unknown') throw invalidBaton();
    if (loss === 'missed-response') throw batonReused();
    throw loss === 'expired' ? streamExpired(this.#streamIdleMs) : streamLost();
  }
}

function acceptsLoss(request: StreamRequest | null, isReported: boolean): boolean {
  const sql = request === null ? undefined : firstSqlOf(request);
  if (sql === undefined) return false;
  const effect = transactionEffect(sql);
  return effect === 'rollback' || (isReported && (effect === 'begin' || onlyReads(sql)));
}

function firstSqlOf(request: StreamRequest): string | undefined {
  if (request.kind === 'execute') return request.statement.sql;
  if (request.kind === 'batch') return request.steps[0]?.statement.sql;
  return request.kind === 'get_autocommit' ? undefined : request.sql;
}

export function batonReused(): SessionError {
  return new SessionError(
    'BATON_REUSED',
    'the baton has already been used',
    'wait for each response, which contains the baton for the next request',
  );
}

function streamExpired(idleMs: number): SessionError {
  return new SessionError(
    'STREAM_EXPIRED',
    `the stream expired: it was idle for ${idleMs} ms, or was evicted to admit other streams`,
    'send a request without a baton to open a new stream; any transaction on the old stream was rolled back',
  );
}

function streamLost(): SessionError {
  return new SessionError(
    'STREAM_EXPIRED',
    'the stream was lost with the compute node that owned it; any open transaction was rolled back',
    'send a request without a baton to open a new stream, and retry the transaction',
  );
}

/**
 * If a batch has committed but fails before its result is delivered, the client must get OUTCOME_UNKNOWN,
 * whatever the cause. A submitted MTR may become durable even if this writer is deposed, because the next
 * writer recovers the records that it finds.
 */
import { isTidemarkError, RETRY_ONLY_IF_HARMLESS, TidemarkError } from '../../src/base/errors.ts';

/** Returns the OUTCOME_UNKNOWN error to report in place of `cause`. */
export function outcomeUnknown(cause: unknown): unknown {
  if (isTidemarkError(cause, 'OUTCOME_UNKNOWN')) return cause;
  const why = cause instanceof Error ? cause.message : String(cause);
  return new TidemarkError('OUTCOME_UNKNOWN', `the write may or may not have been committed: ${why}`, {
    cause,
    nextStep: RETRY_ONLY_IF_HARMLESS,
  });
}

/** Returns the error for a request that a compute node may have run before it was lost. */
export function outcomeLostWithNode(cause?: unknown): TidemarkError {
  return new TidemarkError(
    'OUTCOME_UNKNOWN',
    'the compute node that handled the request disconnected before it responded: the write may or may not have been committed',
    { cause, nextStep: RETRY_ONLY_IF_HARMLESS },
  );
}

/** Returns the error for a request that is known to have written nothing. It may have waited for another's commit. */
export function nothingWritten(error: unknown): unknown {
  if (!isTidemarkError(error, 'OUTCOME_UNKNOWN')) return error;
  if (error.cause instanceof Error) return error.cause;
  return new TidemarkError('NO_QUORUM', 'the result depends on a commit that no write quorum has confirmed', {
    nextStep: 'Retry the request. Run `tidemark status` to find storage nodes that are down.',
  });
}

/** Returns the error for a batch that its caller has aborted. */
export function interrupted(): TidemarkError {
  return new TidemarkError('INTERRUPTED', 'the batch was interrupted');
}

/** Returns the error for a batch that an overloaded volume has refused before it began. */
export function overloaded(volume: string): TidemarkError {
  return new TidemarkError(
    'OVERLOADED',
    `volume '${volume}' gets more writes than it can run, so this request was refused and nothing was written`,
    { nextStep: 'Retry after a second or more, and send fewer writes at a time.' },
  );
}

export function brokenError(cause: unknown): TidemarkError {
  const message = cause instanceof Error ? cause.message : String(cause);
  return new TidemarkError('UNAVAILABLE', `the SQL engine crashed: ${message}`, {
    cause,
    nextStep: 'Reconnect to reopen the volume. Please report this error, and include the log.',
  });
}

/** The batch has not begun, so it can run elsewhere. */
export class NotStarted extends TidemarkError {}

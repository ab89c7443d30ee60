/** Retries work that met a volume in the middle of a failover or an idle close. */
import { type ErrorCode, isTidemarkError } from '../../../src/base/errors.ts';
import type { Clock, Timers } from '../../../src/env/env.ts';
import { retryUntilDeadline } from './retry.ts';

/** The timeout exceeds the time for which storage nodes still report a primary that has gone silent. */
const TIMEOUT_MS = 3_000;
const RETRY_MS = 25;

/** These errors guarantee that the operation has not started. */
export const MOVED: readonly ErrorCode[] = ['VOLUME_HELD', 'DEPOSED'];
/** Use these codes only for operations that are safe to run twice. */
export const MOVED_OR_UNAVAILABLE: readonly ErrorCode[] = [...MOVED, 'UNAVAILABLE'];

export async function retryWhileMoving<T>(
  environment: { readonly clock: Clock; readonly timers: Timers },
  codes: readonly ErrorCode[],
  work: () => Promise<T>,
): Promise<T> {
  const shouldRetry = (error: unknown): boolean => isTidemarkError(error) && codes.includes(error.code);
  try {
    return await work();
  } catch (error) {
    if (!shouldRetry(error)) throw error;
    // The first retry is immediate, and the timeout starts with it.
    return retryUntilDeadline(environment, { timeoutMs: TIMEOUT_MS, pauseMs: RETRY_MS, shouldRetry }, work);
  }
}

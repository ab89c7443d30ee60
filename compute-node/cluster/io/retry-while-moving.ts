/** Retries work that met a volume in the middle of a failover or an idle close. */
import { deadlinesOf } from '../../../src/base/deadlines.ts';
import { type CodeSet, hasCodeIn } from '../../../src/base/retry-codes.ts';
import type { Clock, Timers } from '../../../src/env/env.ts';
import { retryUntilDeadline } from './retry.ts';

/** The timeout exceeds the time for which storage nodes still report a primary that has gone silent. */
const TIMEOUT_MS = 3_000;
const RETRY_MS = 25;

export async function retryWhileMoving<T>(
  environment: { readonly clock: Clock; readonly timers: Timers },
  codes: CodeSet,
  work: () => Promise<T>,
): Promise<T> {
  const shouldRetry = (error: unknown): boolean => hasCodeIn(error, codes);
  try {
    return await work();
  } catch (error) {
    if (!shouldRetry(error)) throw error;
    // The first retry is immediate, and the timeout starts with it.
    const timeoutMs = TIMEOUT_MS * deadlinesOf(environment.timers).factor;
    return retryUntilDeadline(environment, { timeoutMs, pauseMs: RETRY_MS, shouldRetry }, work);
  }
}

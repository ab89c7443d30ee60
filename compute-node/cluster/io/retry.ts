/** Retries failed work until a deadline. */
import type { Clock, Timers } from '../../../src/env/env.ts';
import { pause } from './pause.ts';

interface RetryPolicy {
  /** The time after the call from which a failure is final. It does not cut an attempt short. */
  readonly timeoutMs: number;
  /** The pause between two attempts. */
  readonly pauseMs: number;
  shouldRetry(error: unknown): boolean;
}

/** Returns the result of the first attempt that succeeds, or rejects with the error of the last one. */
export async function retryUntilDeadline<T>(
  { clock, timers }: { readonly clock: Clock; readonly timers: Timers },
  { timeoutMs, pauseMs, shouldRetry }: RetryPolicy,
  work: () => Promise<T>,
): Promise<T> {
  const deadlineMs = clock.now().monotonicMs + timeoutMs;
  for (;;) {
    try {
      return await work();
    } catch (error) {
      if (!shouldRetry(error) || clock.now().monotonicMs >= deadlineMs) throw error;
      await pause(timers, pauseMs);
    }
  }
}

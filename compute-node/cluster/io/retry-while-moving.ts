/** Retries work that met a volume in the middle of a failover or an idle close. */
import { type ErrorCode, isTidemarkError } from '../../../src/base/errors.ts';
import type { Clock, Timers } from '../../../src/env/env.ts';
import { pause } from './pause.ts';

/** The timeout exceeds the time for which storage nodes still report a primary that has gone silent. */
const TIMEOUT_MS = 3_000;
const RETRY_MS = 25;

/** These errors guarantee that the operation has not started. */
export const MOVED: readonly ErrorCode[] = ['VOLUME_HELD', 'DEPOSED'];
/** Use these codes only for operations that are safe to run twice. */
export const MOVED_OR_UNAVAILABLE: readonly ErrorCode[] = [...MOVED, 'UNAVAILABLE'];

export async function retryWhileMoving<T>(
  { clock, timers }: { readonly clock: Clock; readonly timers: Timers },
  codes: readonly ErrorCode[],
  work: () => Promise<T>,
): Promise<T> {
  let untilMs: number | null = null;
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await work();
    } catch (error) {
      if (!isTidemarkError(error) || !codes.includes(error.code)) throw error;
      const nowMs = clock.now().monotonicMs;
      untilMs ??= nowMs + TIMEOUT_MS;
      if (nowMs >= untilMs) throw error;
      if (attempt > 1) await pause(timers, RETRY_MS);
    }
  }
}

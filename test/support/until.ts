/**
 * Waits for a condition in tests, instead of sleeping for a fixed time. `expect.poll` has the same timeout,
 * from vitest.config.ts.
 */
import { vi } from 'vitest';
import { POLL_TIMEOUT_MS } from './poll-timeout.ts';

/** Polls until `holds` returns true. Errors are retried too, and the last one is thrown at the timeout. */
export function until(
  holds: () => boolean | Promise<boolean>,
  what = String(holds),
  { interval = 5 } = {},
): Promise<void> {
  return eventually(
    async () => {
      if (!(await holds())) throw new Error(`timed out waiting for: ${what}`);
    },
    { interval },
  );
}

/** Polls until `attempt` does not throw, and returns its result. */
export function eventually<T>(attempt: () => T | Promise<T>, { interval = 50 } = {}): Promise<T> {
  return vi.waitFor(attempt, { timeout: POLL_TIMEOUT_MS, interval });
}

/** Polls until `look` returns a truthy value, and returns that value. An error fails the poll at once. */
export function untilTruthy<T>(
  look: () => T | Promise<T>,
  { interval = 50 } = {},
): Promise<Exclude<T, false | '' | 0 | null | undefined>> {
  return vi.waitUntil(look, { timeout: POLL_TIMEOUT_MS, interval });
}

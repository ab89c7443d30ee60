/** Waits for a condition in tests, instead of sleeping for a fixed time. */
import { vi } from 'vitest';

/** Polls until `holds` returns true. Errors are retried too, and the last one is thrown at the timeout. */
export function until(
  holds: () => boolean | Promise<boolean>,
  what = String(holds),
  { timeout = 60_000, interval = 5 } = {},
): Promise<void> {
  return vi.waitFor(
    async () => {
      if (!(await holds())) throw new Error(`timed out waiting for: ${what}`);
    },
    { timeout, interval },
  );
}

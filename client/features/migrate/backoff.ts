/** How often a step of a migration is repeated, and how long it waits in between. */
import { doubled } from '../../../src/base/backoff.ts';

/** The delays add up to about a minute. */
export const MAX_ATTEMPTS = 35;
const FIRST_DELAY_MS = 50;
const MAX_DELAY_MS = 2_000;

export function delayAfter(failures: number): number {
  return doubled(FIRST_DELAY_MS, MAX_DELAY_MS, failures);
}

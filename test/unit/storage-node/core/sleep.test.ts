/** Tests that idle segments cost nothing, and still learn and do all that they must. */
import { test } from 'vitest';
import { SLEEP_CASES } from '../../../sim/volumes/sleep-cases.ts';

for (const [title, run] of Object.entries(SLEEP_CASES)) test(title, run);

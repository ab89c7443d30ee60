/** The fixed cases of three or more regions, which run as unit tests and as an arena of mutants. */
import { BACKTRACKS } from './backtracks.ts';
import { FOLLOWING } from './following.ts';
import { KEYS } from './keys.ts';
import { ROSTER } from './roster.ts';
import type { Cases } from './steps.ts';

export const REGION_CASES: Cases = { ...FOLLOWING, ...ROSTER, ...KEYS, ...BACKTRACKS };

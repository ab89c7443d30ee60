/** The fixed cases of bound tokens, which run as unit tests and as an arena of mutants. */
import type { Cases } from '../../global/region-cases/steps.ts';
import { CHECKS } from './checks.ts';
import { CLAIMS } from './claims.ts';
import { REGIONS } from './regions.ts';

export const TOKEN_CASES: Cases = { ...CLAIMS, ...CHECKS, ...REGIONS };

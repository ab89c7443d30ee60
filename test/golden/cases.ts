/**
 * One value of every stored or transmitted format of level 1. Their bytes are in v1, one file per value; see
 * golden.test.ts.
 */
import type { GoldenCase } from './golden-case.ts';
import { hardStateCases } from './journal-cases.ts';
import { LOG_CASES } from './log-cases.ts';
import { registerCases } from './register-cases.ts';
import { keyCases, storeValueCases } from './store-cases.ts';

export const GOLDEN_CASES: readonly GoldenCase[] = [
  ...LOG_CASES,
  ...registerCases(),
  ...storeValueCases(),
  ...hardStateCases(),
  ...keyCases(),
];

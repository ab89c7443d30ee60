/** Runs the fixed case on regions in memory whose title contains the hint's `title`. */
import { closeRegions } from '../../../support/features/memory-regions.ts';
import { REGION_CASES } from '../../../support/features/region-cases/cases.ts';
import { type Arena, caseTitled, fixedCase } from './arena.ts';

export function regionCases({ title }: Readonly<Record<string, unknown>>, cases = REGION_CASES): Arena {
  const run = caseTitled(cases, title);
  return fixedCase(() => run().then(closeRegions));
}

/** The rules of three or more regions that the simulator reaches rarely or never. */
import { afterEach, it } from 'vitest';
import { closeRegions } from '../../../../support/features/global/memory-regions.ts';
import { REGION_CASES } from '../../../../support/features/global/region-cases/cases.ts';

afterEach(closeRegions);

for (const [title, run] of Object.entries(REGION_CASES)) it(title, run);

import { afterEach, it } from 'vitest';
import { closeRegions } from '../../../support/features/global/memory-regions.ts';
import { TOKEN_CASES } from '../../../support/features/tenants/token-cases/cases.ts';

afterEach(closeRegions);

for (const [title, run] of Object.entries(TOKEN_CASES)) it(title, run);

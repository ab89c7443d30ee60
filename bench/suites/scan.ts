/** Measures reads that the memory cache cannot serve: reports, and one-row statements. --cases chooses between them. */
import { chooseByName } from '../cases.ts';
import { measureBeyondCache } from '../scan/beyond-cache.ts';
import { measureQueries } from '../scan/queries.ts';
import type { Suite } from '../suite.ts';

const CASES = [
  { name: 'reports', measure: measureQueries },
  { name: 'statements', measure: measureBeyondCache },
];

export const scan: Suite = {
  name: 'scan',
  about: 'reads beyond memory on 1 GB: reports beside SQLite, and one-row statements beside PostgreSQL',
  takes: ['cases', 'megabytes'],
  run: async (context) => {
    for (const { measure } of chooseByName(CASES, context.cases)) context.found(await measure(context));
    return { tables: [], targets: [], results: {} };
  },
};

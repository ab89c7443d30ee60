/** The benchmark `migrate`. */
import type { BenchFeature } from '../../feature.ts';
import { migrate } from './migrate.ts';

export const migrateFeature: BenchFeature = {
  name: 'migrate',
  needs: [],
  suites: [{ ...migrate, before: 'key-value' }],
};

/** The benchmark `regions`. */
import type { BenchFeature } from '../../feature.ts';
import { regions } from './regions.ts';

export const globalFeature: BenchFeature = {
  name: 'global',
  needs: [],
  suites: [{ ...regions, before: 'key-value' }],
};

/** The benchmark `writers`. */
import type { BenchFeature } from '../../feature.ts';
import { writers } from './writers.ts';

export const concurrentFeature: BenchFeature = {
  name: 'concurrent',
  needs: [],
  suites: [{ ...writers, before: 'scan' }],
};

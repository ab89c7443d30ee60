/** The benchmark `deploy`. */
import type { BenchFeature } from '../../feature.ts';
import { deploy } from './deploy.ts';

export const deployFeature: BenchFeature = {
  name: 'deploy',
  needs: [],
  suites: [{ ...deploy, before: 'key-value' }],
};

/** The benchmark `analytics`. */
import type { BenchFeature } from '../../feature.ts';
import { analytics } from './analytics.ts';

export const analyticsFeature: BenchFeature = {
  name: 'analytics',
  needs: [],
  suites: [{ ...analytics, before: 'key-value' }],
};

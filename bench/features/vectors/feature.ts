/** The benchmark `vectors`. */
import type { BenchFeature } from '../../feature.ts';
import { vectors } from './vectors.ts';

export const vectorsFeature: BenchFeature = {
  name: 'vectors',
  needs: [],
  suites: [{ ...vectors, before: 'key-value' }],
};

/** The benchmark `changes`. */
import type { BenchFeature } from '../../feature.ts';
import { changes } from './changes.ts';

export const changesFeature: BenchFeature = {
  name: 'changes',
  needs: [],
  suites: [{ ...changes, before: 'key-value' }],
};

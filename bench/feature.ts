/** What a feature adds to `npm run bench`. */
import type { Feature } from '../src/base/feature.ts';
import type { Placed } from '../src/base/placed.ts';
import type { Suite } from './suite.ts';

export interface BenchFeature extends Feature {
  readonly suites: readonly (Suite & Placed)[];
}

/** The features of the SQL threads. Their order does not matter. */
import type { ThreadFeature } from '../engine/worker/thread-feature.ts';
import { changesets } from './changesets/feature.ts';
import { concurrent } from './concurrent/feature.ts';
import { fates } from './fates/feature.ts';
import { importThread } from './import/thread-feature.ts';
import { mask } from './mask/feature.ts';
import { modelsThread } from './models/thread-feature.ts';
import { regexp } from './regexp/feature.ts';
import { sqlean } from './sqlean/feature.ts';
import { vectors } from './vectors/feature.ts';

export const THREAD_FEATURES: readonly ThreadFeature[] = [
  changesets,
  concurrent,
  fates,
  importThread,
  mask,
  modelsThread,
  regexp,
  sqlean,
  vectors,
];

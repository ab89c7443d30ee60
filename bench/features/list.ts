/** The features that have benchmarks. Suites with the same place are listed in this order. */
import type { BenchFeature } from '../feature.ts';
import { analyticsFeature } from './analytics/feature.ts';
import { backupFeature } from './backup/feature.ts';
import { changesFeature } from './changes/feature.ts';
import { concurrentFeature } from './concurrent/feature.ts';
import { deployFeature } from './deploy/feature.ts';
import { embeddedReplicasFeature } from './embedded-replicas/feature.ts';
import { globalFeature } from './global/feature.ts';
import { migrateFeature } from './migrate/feature.ts';
import { proxyFeature } from './proxy/feature.ts';
import { vectorsFeature } from './vectors/feature.ts';

export const BENCH_FEATURES: readonly BenchFeature[] = [
  concurrentFeature,
  backupFeature,
  proxyFeature,
  globalFeature,
  changesFeature,
  migrateFeature,
  deployFeature,
  embeddedReplicasFeature,
  vectorsFeature,
  analyticsFeature,
];

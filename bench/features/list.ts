/** The features that have benchmarks. Suites with the same place are listed in this order. */
import type { BenchFeature } from '../feature.ts';
import { ANALYTICS } from './analytics/feature.ts';
import { BACKUP } from './backup/feature.ts';
import { CHANGES } from './changes/feature.ts';
import { CONCURRENT } from './concurrent/feature.ts';
import { DEPLOY } from './deploy/feature.ts';
import { EMBEDDED_REPLICAS } from './embedded-replicas/feature.ts';
import { GLOBAL } from './global/feature.ts';
import { MIGRATE } from './migrate/feature.ts';
import { PROXY } from './proxy/feature.ts';
import { VECTORS } from './vectors/feature.ts';

export const BENCH_FEATURES: readonly BenchFeature[] = [
  CONCURRENT,
  BACKUP,
  PROXY,
  GLOBAL,
  CHANGES,
  MIGRATE,
  DEPLOY,
  EMBEDDED_REPLICAS,
  VECTORS,
  ANALYTICS,
];

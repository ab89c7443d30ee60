/** The benchmark `embedded-replicas`. */
import type { BenchFeature } from '../../feature.ts';
import { embeddedReplicas } from './embedded-replicas.ts';

export const embeddedReplicasFeature: BenchFeature = {
  name: 'embedded-replicas',
  needs: [],
  suites: [{ ...embeddedReplicas, before: 'key-value' }],
};

/** The benchmark `proxy`. */
import type { BenchFeature } from '../../feature.ts';
import { proxy } from './proxy.ts';

export const proxyFeature: BenchFeature = {
  name: 'proxy',
  needs: [],
  suites: [{ ...proxy, before: 'read-replicas' }],
};

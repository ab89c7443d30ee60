/** The benchmark `backup`. */
import type { BenchFeature } from '../../feature.ts';
import { backup } from './backup.ts';

export const backupFeature: BenchFeature = {
  name: 'backup',
  needs: [],
  suites: [{ ...backup, before: 'failover' }],
};

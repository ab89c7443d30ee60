/** The job that checks a database file before an import. */
import type { ThreadFeature } from '../../engine/worker/thread-feature.ts';
import { checkDatabase } from './check-database.ts';

export const importThread: ThreadFeature = {
  name: 'import',
  needs: ['regexp', 'sqlean', 'vectors'],
  jobs: { check: checkDatabase },
};

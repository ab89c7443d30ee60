/** The jobs that mask a copy of a database, and that scrub the raw indexes of a clone's copy. */
import type { ThreadFeature } from '../../engine/worker/thread-feature.ts';
import { maskDatabase } from './mask-database.ts';
import { scrubDatabase } from './scrub-database.ts';

export const mask: ThreadFeature = {
  name: 'mask',
  needs: ['import', 'regexp', 'sqlean', 'vectors'],
  jobs: { mask: maskDatabase, scrub: scrubDatabase },
};

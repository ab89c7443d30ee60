/** The REGEXP operator, with libSQL's syntax. */
import type { ThreadFeature } from '../../engine/worker/thread-feature.ts';
import { enableRegexp } from './functions.ts';

export const regexp: ThreadFeature = {
  name: 'regexp',
  needs: [],
  enable: enableRegexp,
};

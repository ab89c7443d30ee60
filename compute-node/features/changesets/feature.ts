/** Applies the changesets of merges in a SQL thread. */
import type { ThreadFeature } from '../../engine/worker/thread-feature.ts';
import { StagedChangesets } from './staged-changesets.ts';

export const changesets: ThreadFeature = {
  name: 'changesets',
  needs: [],
  newChangesets: (scratch) => new StagedChangesets(scratch),
};

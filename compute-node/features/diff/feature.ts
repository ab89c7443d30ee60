/** Diffs and merges of volumes, undoing a commit, and restoring rows. */
import type { ServedFeature } from '../../server/served-feature.ts';
import { Differences } from './differences.ts';
import { DIFF_ROUTES } from './server/routes.ts';

declare module '../../node-feature.ts' {
  interface FeatureParts {
    diff: Differences;
  }
}

declare module '../../server/admin/api.ts' {
  interface FeatureRoutes extends Readonly<typeof DIFF_ROUTES> {}
}

export const diffFeature: ServedFeature = {
  name: 'diff',
  needs: ['changesets', 'sqlean', 'vectors'],
  routes: DIFF_ROUTES,
  start({ context, timelines, features }) {
    features.diff = new Differences(context, timelines);
    return {};
  },
};

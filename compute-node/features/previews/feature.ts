/** Resets of clones, and masked copies. */
import type { ServedFeature } from '../../server/served-feature.ts';
import { Previews } from './previews.ts';
import { PREVIEW_ROUTES, RESET_ROUTE } from './routes.ts';

declare module '../../node-feature.ts' {
  interface FeatureParts {
    previews: Previews;
  }
}

declare module '../../server/admin/api.ts' {
  interface FeatureRoutes extends Readonly<typeof PREVIEW_ROUTES> {}
}

export const previewsFeature: ServedFeature = {
  name: 'previews',
  needs: ['diff', 'import', 'mask'],
  routes: PREVIEW_ROUTES,
  extendedRoutes: RESET_ROUTE,
  start({ context, sql, timelines, modes, bulkLoader, features }) {
    const threads = { workerUrl: sql.workerUrl, scratchLimits: sql.scratch.limits };
    features.previews = new Previews({ ...context, timelines, modes }, { ...threads, bulkLoader });
    return { onClosing: () => features.previews.close() };
  },
};

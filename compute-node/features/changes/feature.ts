/** Streams of changed rows, and a volume's log of commits. */
import type { ServedFeature } from '../../server/served-feature.ts';
import { ChangeStreams } from './change-streams.ts';
import { LOG_ROUTES } from './server/log-routes.ts';
import { CHANGE_ROUTES } from './server/stream-routes.ts';

const ROUTES = { ...LOG_ROUTES, ...CHANGE_ROUTES };

declare module '../../node-feature.ts' {
  interface FeatureParts {
    changes: ChangeStreams;
  }
}

declare module '../../server/admin/api.ts' {
  interface FeatureRoutes extends Readonly<typeof ROUTES> {}
}

export const changesFeature: ServedFeature = {
  name: 'changes',
  needs: ['diff', 'vectors'],
  routes: ROUTES,
  start({ context, sql, timelines, locator, peers, features }) {
    const threads = { workerUrl: sql.workerUrl, scratchLimits: sql.scratch.limits };
    features.changes = new ChangeStreams({ ...context, ...threads, timelines, locator, peers });
    return { stop: () => features.changes.close() };
  },
};

/** Manages tenants: their usage, their blocks and their bound tokens. The core obeys the latter two (rights/). */
import type { ServedFeature } from '../../server/served-feature.ts';
import { RESTRICTION_ROUTES } from './restriction-routes.ts';
import { TenantRestrictions } from './restrictions.ts';
import { BOUND_TOKEN_ROUTES } from './token-routes.ts';
import { USAGE_ROUTES } from './usage/routes.ts';
import { NodeUsage } from './usage/usage.ts';

const ROUTES = { ...BOUND_TOKEN_ROUTES, ...RESTRICTION_ROUTES, ...USAGE_ROUTES };

declare module '../../node-feature.ts' {
  interface FeatureParts {
    tenants: { readonly usage: NodeUsage; readonly restrictions: TenantRestrictions };
  }
}

declare module '../../server/admin/api.ts' {
  interface FeatureRoutes extends Readonly<typeof ROUTES> {}
}

export const tenantsFeature: ServedFeature = {
  name: 'tenants',
  needs: [],
  routes: ROUTES,
  start({ context, incarnation, computeNodes, authority, features }) {
    const usage = new NodeUsage(context, { incarnation, computeNodes });
    features.tenants = { usage, restrictions: new TenantRestrictions(context, authority) };
    let isUsageStored = Promise.resolve(false);
    return {
      usage: {
        counted: (name, connection) => usage.counted(name, connection),
        countRows: (name, rowsRead, rowsWritten) => usage.countRows(name, rowsRead, rowsWritten),
        summaries: (wanted) => usage.summaries(wanted),
      },
      onMarked: (named, mark) => usage.mark(named, mark),
      onUnnamed: (named) => usage.end(named),
      onClosing: () => {
        isUsageStored = usage.stop();
      },
      close: async () => {
        // Batches may have ended since the first flush. If that one found no quorum, a second would only delay the exit.
        if (await isUsageStored) await usage.flushBeforeExit();
      },
    };
  },
};

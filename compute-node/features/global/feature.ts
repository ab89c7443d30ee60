import type { ServedFeature } from '../../server/served-feature.ts';
import type { GlobalStatus } from './api.ts';
import { GlobalDatabases } from './global-databases.ts';
import { NO_REGIONS } from './link/context.ts';
import type { Regions } from './link/messages.ts';
import { globalMetrics } from './metrics.ts';
import { regionsReporter } from './reporter.ts';
import { checkRegions, type RegionsConfig } from './server/config.ts';
import { HttpRegions } from './server/http-regions.ts';
import { GLOBAL_ROUTES } from './server/routes.ts';
import { regionSqlPlugin } from './server/sql-socket.ts';
import { regionsAuthority } from './tenant/authority.ts';

declare module '../../node-feature.ts' {
  interface FeatureParts {
    global: GlobalDatabases;
  }
}

declare module '../../node-options.ts' {
  interface FeatureOptions {
    /** Reaches the other regions. Absent if there are none. */
    readonly regions?: Regions | undefined;
  }
}

declare module '../../server/config.ts' {
  interface FeatureConfig extends RegionsConfig {}
}

declare module '../../server/admin/api.ts' {
  interface FeatureRoutes extends Readonly<typeof GLOBAL_ROUTES> {}
}

declare module '../../monitoring/topology.ts' {
  interface OwnTopology {
    /** The global volumes whose primary is this node. Absent if there are none. */
    readonly global?: readonly GlobalStatus[];
  }
}

export const globalFeature: ServedFeature = {
  name: 'global',
  needs: [],
  routes: GLOBAL_ROUTES,
  metrics: globalMetrics,
  serve({ config, node }) {
    const warning = checkRegions(config);
    if (warning !== null) config.logger.log('warn', warning);
    const databases = (): GlobalDatabases => node().features.global;
    return {
      nodeOptions: { regions: new HttpRegions(config, config.tls ?? null, config.logger) },
      onReady: () => void databases().resume(),
      ...regionSqlPlugin(databases),
    };
  },
  tenantAuthority: (directory, { regions = NO_REGIONS }) => regionsAuthority({ directory, regions }),
  start({ context, settings, sql, incarnation, modes, bulkLoader, timelines, features }) {
    const global = new GlobalDatabases({
      ...context,
      incarnation,
      modes,
      bulkLoader,
      regions: settings.regions ?? NO_REGIONS,
      commitTimeoutMs: settings.commitTimeoutMs,
      spillsTo: (bytes) => (bytes > sql.transactionMemoryBytes ? sql.scratch : null),
      followSettings: (name) => timelines.followSettings(name),
      clearAway: (named) => timelines.giveUp(named),
    });
    features.global = global;
    return { ...regionsReporter(global), stop: () => global.stop(), close: () => global.close() };
  },
};

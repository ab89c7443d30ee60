/** Statistics on the time that statements take and wait. */
import { isOfTenant, tenantOf } from '../../../src/register/tenant.ts';
import type { ServedFeature } from '../../server/served-feature.ts';
import { Insights } from './insights.ts';
import { insightsMetrics } from './metrics.ts';
import { INSIGHT_ROUTES } from './routes.ts';
import { slowLog } from './slow-log.ts';

declare module '../../node-feature.ts' {
  interface FeatureParts {
    insights: Insights;
  }
}

declare module '../../node-options.ts' {
  interface FeatureOptions {
    /** Statements that take at least this long are logged. By default none are. */
    readonly slowStatementMs?: number;
  }
}

declare module '../../server/config.ts' {
  interface FeatureConfig {
    /** Statements that take at least this long are logged. If it is absent or 0, none are. */
    readonly slowStatementMs?: number;
  }
}

declare module '../../server/admin/api.ts' {
  interface FeatureRoutes extends Readonly<typeof INSIGHT_ROUTES> {}
}

export const insightsFeature: ServedFeature = {
  name: 'insights',
  needs: [],
  routes: INSIGHT_ROUTES,
  metrics: insightsMetrics,
  serve: ({ config }) => ({ nodeOptions: { slowStatementMs: config.slowStatementMs || undefined } }),
  start({ context: { clock, logger, directory }, settings: { slowStatementMs }, features }) {
    const insights = new Insights({
      nowMs: () => Math.floor(clock.now().wallMicros / 1_000),
      ...(slowStatementMs === undefined ? {} : { slow: slowLog(slowStatementMs, logger) }),
    });
    directory.listing.names.onChange((name, named, before) => {
      if (before !== null && !isOfTenant(named, tenantOf(before).id)) insights.forget(name);
    });
    features.insights = insights;
    return { meterOf: (volume) => insights.meterOf(volume) };
  },
};

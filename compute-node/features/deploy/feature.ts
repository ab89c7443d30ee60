/** Blue/green deployments and online migrations. */
import type { ServedFeature } from '../../server/served-feature.ts';
import { deploymentConcerns, haltConcern } from './concerns.ts';
import type { DeploySql } from './context.ts';
import { Deployments } from './deployments.ts';
import { DEPLOYMENT_ROUTES } from './server/routes.ts';
import { deployWithSqlite } from './sqlite.ts';
import { listedDeployments } from './status.ts';

declare module '../../node-feature.ts' {
  interface FeatureParts {
    deploy: Deployments;
  }
}

declare module '../../node-options.ts' {
  interface FeatureOptions {
    /** The simulator's replacement for SQLite. */
    readonly deploySql?: DeploySql | undefined;
  }
}

declare module '../../server/admin/api.ts' {
  interface FeatureRoutes extends Readonly<typeof DEPLOYMENT_ROUTES> {}
}

export const deployFeature: ServedFeature = {
  name: 'deploy',
  needs: ['changes', 'diff', 'fates', 'regexp', 'sqlean', 'vectors'],
  routes: DEPLOYMENT_ROUTES,
  start({ context, settings, sql, modes, timelines, features }) {
    const { backups, directory } = context;
    const deployments = new Deployments({
      ...context,
      modes,
      timelines,
      sql: settings.deploySql ?? deployWithSqlite(features.changes, sql.scratch),
      catchUpBackup: backups && ((name, signal) => backups.catchUpPatiently(name, signal)),
    });
    deployments.runOn(timelines.scheduler);
    features.deploy = deployments;
    return {
      onDropOfDeployed: (name, skipBackup) => deployments.finish(name, { isSelfEnding: true, skipBackup }),
      ownTopology: () => ({ concerns: deployments.halts.map(haltConcern) }),
      concerns: (volumes) => listedDeployments(directory, volumes).flatMap(deploymentConcerns),
      stop: () => deployments.close(),
    };
  },
};

/** Continuous backups to an object store, and restores from it. */
import type { ServedFeature } from '../../server/served-feature.ts';
import { backupReport, type BackupService, ClusterBackupStatus } from './cluster-status.ts';
import type { BackupSettings } from './config.ts';
import type { BackupDestination } from './destination.ts';
import { backupMetrics } from './metrics.ts';
import { BACKED_UP_TIMELINE, BACKUP_ROUTES } from './server/routes.ts';
import type { BackupStatus } from './status.ts';

declare module '../../node-feature.ts' {
  interface FeatureParts {
    /** Null if backups are disabled. */
    backup: BackupService | null;
  }
}

declare module '../../node-options.ts' {
  interface FeatureOptions {
    readonly backup?: BackupSettings;
    /** The open store, once the cluster's protections have decided which one it is. */
    readonly backupDestination?: BackupDestination;
  }
}

declare module '../../server/config.ts' {
  interface FeatureConfig {
    readonly backup?: BackupSettings;
  }
}

declare module '../../server/admin/api.ts' {
  interface FeatureRoutes extends Readonly<typeof BACKUP_ROUTES> {}
}

declare module '../../monitoring/status-reporter.ts' {
  interface FeatureStatus {
    /** The backup status, or null or absent if backups are off. */
    readonly backup?: BackupStatus | null;
  }
}

export const backupFeature: ServedFeature = {
  name: 'backup',
  needs: ['import'],
  routes: BACKUP_ROUTES,
  extendedRoutes: BACKED_UP_TIMELINE,
  metrics: backupMetrics,
  serve: ({ config: { backup } }) => ({
    nodeOptions: { backup },
    memory: { backup: backup?.url === undefined ? undefined : backup },
  }),
  start(node) {
    const destination = node.settings.backupDestination;
    if (destination === undefined) {
      node.features.backup = null;
      return { volumesReport: async () => ({ concerns: [], fields: () => ({ backup: null }) }) };
    }
    const status = new ClusterBackupStatus(destination, node);
    node.features.backup = { destination, volumes: destination.backups, status };
    return {
      volumesReport: async (volumes, page) =>
        backupReport(await (volumes === null ? status.ofAll() : status.of(volumes, page))),
    };
  },
};

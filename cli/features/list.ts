/** The features of the `tidemark` command. Commands, settings and lines of the status with the same place appear in this order. */
import type { CommandFeature } from '../commands/feature.ts';
import { analyticsFeature } from './analytics/feature.ts';
import { auditFeature } from './audit/feature.ts';
import { backupFeature } from './backup/feature.ts';
import { balanceFeature } from './balance/feature.ts';
import { changesFeature } from './changes/feature.ts';
import { consoleFeature } from './console/feature.ts';
import { deployFeature } from './deploy/feature.ts';
import { diffFeature } from './diff/feature.ts';
import { dumpFeature } from './dump/feature.ts';
import { embeddedReplicasFeature } from './embedded-replicas/feature.ts';
import { exportFeature } from './export/feature.ts';
import { globalFeature } from './global/feature.ts';
import { importFeature } from './import/feature.ts';
import { insightsFeature } from './insights/feature.ts';
import { machinesFeature } from './machines/feature.ts';
import { mcpFeature } from './mcp/feature.ts';
import { migrateFeature } from './migrate/feature.ts';
import { modelsFeature } from './models/feature.ts';
import { previewsFeature } from './previews/feature.ts';
import { protectionsFeature } from './protections/feature.ts';
import { proxyFeature } from './proxy/feature.ts';
import { salvageFeature } from './salvage/feature.ts';
import { tenantsFeature } from './tenants/feature.ts';

export const COMMAND_FEATURES: readonly CommandFeature[] = [
  consoleFeature,
  importFeature,
  exportFeature,
  dumpFeature,
  previewsFeature,
  changesFeature,
  diffFeature,
  deployFeature,
  migrateFeature,
  analyticsFeature,
  mcpFeature,
  tenantsFeature,
  auditFeature,
  embeddedReplicasFeature,
  balanceFeature,
  globalFeature,
  modelsFeature,
  backupFeature,
  salvageFeature,
  protectionsFeature,
  machinesFeature,
  proxyFeature,
  insightsFeature,
];

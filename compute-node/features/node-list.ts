/** The features of a compute node's main thread. Each comes after those that it needs. */
import type { ServedFeature } from '../server/served-feature.ts';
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
import { modelsFeature } from './models/feature.ts';
import { previewsFeature } from './previews/feature.ts';
import { protectionsFeature } from './protections/feature.ts';
import { tenantsFeature } from './tenants/feature.ts';
import { tursoFeature } from './turso/feature.ts';

export const NODE_FEATURES: readonly ServedFeature[] = [
  importFeature,
  backupFeature,
  protectionsFeature,
  diffFeature,
  changesFeature,
  deployFeature,
  globalFeature,
  tenantsFeature,
  embeddedReplicasFeature,
  previewsFeature,
  exportFeature,
  balanceFeature,
  insightsFeature,
  modelsFeature,
  machinesFeature,
  dumpFeature,
  tursoFeature,
  auditFeature,
  consoleFeature,
];

/** The features of `open()`. Before a client closes, their last steps run in this order. */
import type { ClientFeature } from '../feature.ts';
import { backupFeature } from './backup/feature.ts';
import { changesFeature } from './changes/feature.ts';
import { diffFeature } from './diff/feature.ts';
import { importFeature } from './import/feature.ts';
import { migrateFeature } from './migrate/feature.ts';
import { modelsFeature } from './models/feature.ts';
import { previewsFeature } from './previews/feature.ts';
import { protectionsFeature } from './protections/feature.ts';
import { proxyFeature } from './proxy/feature.ts';
import { tenantsFeature } from './tenants/feature.ts';

export const CLIENT_FEATURES: readonly ClientFeature[] = [
  changesFeature,
  diffFeature,
  importFeature,
  migrateFeature,
  modelsFeature,
  previewsFeature,
  protectionsFeature,
  proxyFeature,
  tenantsFeature,
  backupFeature,
];

/** The features of `open()`. Before a client closes, their last steps run in this order. */
import type { ClientFeature } from '../feature.ts';
import { BACKUP } from './backup/feature.ts';
import { CHANGES } from './changes/feature.ts';
import { DIFF } from './diff/feature.ts';
import { IMPORT } from './import/feature.ts';
import { MIGRATE } from './migrate/feature.ts';
import { MODELS } from './models/feature.ts';
import { PREVIEWS } from './previews/feature.ts';
import { PROTECTIONS } from './protections/feature.ts';
import { PROXY } from './proxy/feature.ts';
import { TENANTS } from './tenants/feature.ts';

export const CLIENT_FEATURES: readonly ClientFeature[] = [
  CHANGES,
  DIFF,
  IMPORT,
  MIGRATE,
  MODELS,
  PREVIEWS,
  PROTECTIONS,
  PROXY,
  TENANTS,
  BACKUP,
];

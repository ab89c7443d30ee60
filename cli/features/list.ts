/** The features of the `tidemark` command. Commands, settings and lines of the status with the same place appear in this order. */
import type { CommandFeature } from '../commands/feature.ts';
import { ANALYTICS } from './analytics/feature.ts';
import { AUDIT } from './audit/feature.ts';
import { BACKUP } from './backup/feature.ts';
import { BALANCE } from './balance/feature.ts';
import { CHANGES } from './changes/feature.ts';
import { CONSOLE } from './console/feature.ts';
import { DEPLOY } from './deploy/feature.ts';
import { DIFF } from './diff/feature.ts';
import { DUMP } from './dump/feature.ts';
import { EMBEDDED_REPLICAS } from './embedded-replicas/feature.ts';
import { GLOBAL } from './global/feature.ts';
import { IMPORT } from './import/feature.ts';
import { INSIGHTS } from './insights/feature.ts';
import { MACHINES } from './machines/feature.ts';
import { MCP } from './mcp/feature.ts';
import { MIGRATE } from './migrate/feature.ts';
import { MODELS } from './models/feature.ts';
import { PREVIEWS } from './previews/feature.ts';
import { PROTECTIONS } from './protections/feature.ts';
import { PROXY } from './proxy/feature.ts';
import { SALVAGE } from './salvage/feature.ts';
import { TENANTS } from './tenants/feature.ts';

export const COMMAND_FEATURES: readonly CommandFeature[] = [
  CONSOLE,
  IMPORT,
  DUMP,
  PREVIEWS,
  CHANGES,
  DIFF,
  DEPLOY,
  MIGRATE,
  ANALYTICS,
  MCP,
  TENANTS,
  AUDIT,
  EMBEDDED_REPLICAS,
  BALANCE,
  GLOBAL,
  MODELS,
  BACKUP,
  SALVAGE,
  PROTECTIONS,
  MACHINES,
  PROXY,
  INSIGHTS,
];

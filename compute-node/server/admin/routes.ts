/**
 * The table of admin routes, which the `tidemark` command and the console call. They are under `/-/`, since
 * no volume can be named `-`. A route that is not in this table is not served.
 *
 * A key is the method and the path, in which every second segment is a NAME. Role checks, body validation,
 * proxying, the audit log, the clients' types, docs/reference/roles.md and the fuzzer are all derived from the table.
 */
import { ACCESS_ROUTES } from './access.ts';
import { BACKUP_ROUTES } from './backup.ts';
import { CHANGE_ROUTES } from './changes.ts';
import { DEPLOYMENT_ROUTES } from './deployments.ts';
import { DIFF_ROUTES } from './diff.ts';
import { FILE_ROUTES } from './files.ts';
import { GLOBAL_ROUTES } from './global.ts';
import { HISTORY_ROUTES } from './history.ts';
import { LOAD_ROUTES } from './load.ts';
import { LOG_ROUTES } from './log.ts';
import { INSIGHT_ROUTES } from './insights.ts';
import { NODE_ROUTES } from './nodes.ts';
import { OPERATION_ROUTES } from './operations.ts';
import type { RouteDeclaration } from './route.ts';
import { STATEMENT_ROUTES } from './statements.ts';
import { STATUS_ROUTES } from './status.ts';
import { RESTRICTION_ROUTES } from './restrictions.ts';
import { USAGE_ROUTES } from './usage.ts';
import { TIMELINE_ROUTES } from './timelines.ts';
import { VOLUME_ROUTES } from './volumes.ts';
import { TOKEN_ROUTES } from './tokens.ts';

export const ADMIN_ROUTES = {
  ...ACCESS_ROUTES,
  ...TOKEN_ROUTES,
  ...VOLUME_ROUTES,
  ...FILE_ROUTES,
  ...RESTRICTION_ROUTES,
  ...TIMELINE_ROUTES,
  ...HISTORY_ROUTES,
  ...LOG_ROUTES,
  ...DIFF_ROUTES,
  ...CHANGE_ROUTES,
  ...DEPLOYMENT_ROUTES,
  ...GLOBAL_ROUTES,
  ...STATUS_ROUTES,
  ...LOAD_ROUTES,
  ...INSIGHT_ROUTES,
  ...USAGE_ROUTES,
  ...STATEMENT_ROUTES,
  ...OPERATION_ROUTES,
  ...NODE_ROUTES,
  ...BACKUP_ROUTES,
} satisfies Readonly<Record<string, RouteDeclaration>>;

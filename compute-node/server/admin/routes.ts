/**
 * The table of admin routes, which the `tidemark` command and the console call. They are under `/-/`, since
 * no volume can be named `-`. A route that is not in this table is not served.
 *
 * A key is the method and the path, in which every second segment is a NAME. Role checks, body validation,
 * proxying, the audit log, the clients' types, docs/reference/roles.md and the fuzzer are all derived from the table.
 */
import { ACCESS_ROUTES } from './access.ts';
import { BACKUP_ROUTES } from '../../features/backup/server/routes.ts';
import { CHANGE_ROUTES } from '../../features/changes/server/stream-routes.ts';
import { DEPLOYMENT_ROUTES } from '../../features/deploy/server/routes.ts';
import { DIFF_ROUTES } from '../../features/diff/server/routes.ts';
import { FILE_ROUTES } from '../../features/import/server/routes.ts';
import { GLOBAL_ROUTES } from '../../features/global/server/routes.ts';
import { HISTORY_ROUTES } from './history.ts';
import { LOAD_ROUTES } from '../../features/balance/routes.ts';
import { LOG_ROUTES } from '../../features/changes/server/log-routes.ts';
import { INSIGHT_ROUTES } from '../../features/insights/routes.ts';
import { NODE_ROUTES } from './nodes.ts';
import { OPERATION_ROUTES } from './operations.ts';
import type { RouteDeclaration } from './route.ts';
import { STATEMENT_ROUTES } from './statements.ts';
import { STATUS_ROUTES } from './status.ts';
import { RESTRICTION_ROUTES } from '../../features/tenants/restriction-routes.ts';
import { USAGE_ROUTES } from '../../features/tenants/usage/routes.ts';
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

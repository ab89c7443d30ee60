/**
 * The core's admin routes, which the `tidemark` command and the console call. They are under `/-/`, since
 * no volume can be named `-`. Features add theirs (route-table.ts), and no other route is served.
 *
 * A key is the method and the path, in which every second segment is a NAME. Role checks, body validation,
 * proxying, the audit log, the clients' types, docs/reference/roles.md and the fuzzer are all derived from the tables.
 */
import { ACCESS_ROUTES } from './access.ts';
import { HISTORY_ROUTES } from './history.ts';
import { NODE_ROUTES } from './nodes.ts';
import { OPERATION_ROUTES } from './operations.ts';
import type { RouteDeclaration } from './route.ts';
import { STATEMENT_ROUTES } from './statements.ts';
import { STATUS_ROUTES } from './status.ts';
import { TIMELINE_ROUTES } from './timelines.ts';
import { VOLUME_ROUTES } from './volumes.ts';
import { TOKEN_ROUTES } from './tokens.ts';

export const CORE_ROUTES = {
  ...ACCESS_ROUTES,
  ...TOKEN_ROUTES,
  ...VOLUME_ROUTES,
  ...TIMELINE_ROUTES,
  ...HISTORY_ROUTES,
  ...STATUS_ROUTES,
  ...STATEMENT_ROUTES,
  ...OPERATION_ROUTES,
  ...NODE_ROUTES,
} satisfies Readonly<Record<string, RouteDeclaration>>;

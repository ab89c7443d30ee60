/** Lists every route of a compute node with the roles that it requires. */
import { ROUTE_TABLE } from '../../../compute-node/main/route-table.ts';
import type { AdminRoute } from '../../../compute-node/server/admin/api.ts';
import type { RouteDeclaration } from '../../../compute-node/server/admin/route.ts';
import { ROUTES, type RouteEntry } from '../../../src/access/needs.ts';

export const ADMIN_DECLARATIONS = [...ROUTE_TABLE.routes];
export const ADMIN_ROUTES = Object.fromEntries(ADMIN_DECLARATIONS) as Readonly<
  Record<AdminRoute, RouteDeclaration>
>;

export const ALL_ROUTES: readonly (readonly [string, RouteEntry])[] = [
  ...Object.entries<RouteEntry>(ROUTES),
  ...ADMIN_DECLARATIONS.map(([route, { need, what }]) => [route, { ...need, what }] as const),
];

/** Lists every route of a compute node with the roles that it requires. */
import type { RouteDeclaration } from '../../../compute-node/server/admin/route.ts';
import { ADMIN_ROUTES } from '../../../compute-node/server/admin/routes.ts';
import { ROUTES, type RouteEntry } from '../../../src/access/needs.ts';

export const ADMIN_DECLARATIONS = Object.entries<RouteDeclaration>(ADMIN_ROUTES);

export const ALL_ROUTES: readonly (readonly [string, RouteEntry])[] = [
  ...Object.entries<RouteEntry>(ROUTES),
  ...ADMIN_DECLARATIONS.map(([route, { need, what }]) => [route, { ...need, what }] as const),
];

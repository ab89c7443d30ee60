/** The admin routes of this build: those of the core and of all its features. */
import { NODE_FEATURES } from '../features/node-list.ts';
import { RouteTable } from '../server/admin/route-table.ts';

export const ROUTE_TABLE = new RouteTable(NODE_FEATURES);

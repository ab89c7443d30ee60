/** Runs an admin route on behalf of a client of the platform API, with the checks that its own request would get. */
import {
  type AdminRequest,
  type AdminRoute,
  encodeRequest,
  type ResponseOf,
} from '../../server/admin/api.ts';
import { requireUnblocked } from '../../server/admin/blocked-routes.ts';
import { admitCall } from '../../server/admin/handler.ts';
import type { RouteContext, RouteDeclaration } from '../../server/admin/route.ts';
import type { JsonObject } from '../../server/hrana/json-read.ts';
import { queryOf } from '../../server/transport/request-target.ts';

/** The route's NAME is that of the outer request. */
export async function callAdmin<R extends AdminRoute>(
  outer: RouteContext,
  route: R,
  request: Omit<AdminRequest<R>, 'names'> = {},
): Promise<ResponseOf<R>> {
  const declaration = outer.routes.get(route) as RouteDeclaration;
  const search = queryOf(encodeRequest(route, request).path);
  const json = (request.body ?? {}) as JsonObject;
  const { body } = await admitCall(declaration, { ...outer, search }, async () => json);
  const context = { ...outer, search, body, isOwn: false };
  await requireUnblocked(declaration, context);
  return (await declaration.handle(context)) as ResponseOf<R>;
}

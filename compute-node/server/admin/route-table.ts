/** Joins the admin routes of the core and of the features. */
import type { IncomingMessage } from 'node:http';
import { assert } from '../../../src/base/assert.ts';
import { type AdminCall, readCall } from './call.ts';
import type { RouteContext, RouteDeclaration } from './route.ts';
import { CORE_ROUTES } from './routes.ts';

type CoreRoutes = typeof CORE_ROUTES;
type Handler<R extends keyof CoreRoutes> = CoreRoutes[R]['handle'];
type HandlerResult<R extends keyof CoreRoutes> = Promise<Awaited<ReturnType<Handler<R>>>>;

/** What a feature adds to the admin API. */
export interface AdminFeature {
  readonly routes?: Readonly<Record<string, RouteDeclaration>>;
  /** They run in place of the core's handlers, after the same checks. `next` runs the handler that they replace. */
  readonly extendedRoutes?: {
    readonly [R in keyof CoreRoutes]?: (
      context: Parameters<Handler<R>>[0],
      next: () => HandlerResult<R>,
    ) => HandlerResult<R>;
  };
  /** Parses the requests of another API under `/-/`, and returns null for all others. */
  readCall?(request: IncomingMessage): AdminCall | null;
}

type Extension = (context: RouteContext, next: () => Promise<unknown>) => Promise<unknown>;

export class RouteTable {
  readonly routes = new Map<string, RouteDeclaration>(Object.entries(CORE_ROUTES));
  readonly #features: readonly AdminFeature[];

  constructor(features: readonly AdminFeature[]) {
    this.#features = features;
    for (const { routes = {}, extendedRoutes = {} } of features) {
      for (const [key, declaration] of Object.entries(routes)) {
        assert(!this.routes.has(key), `only one route is ${key}`);
        this.routes.set(key, declaration);
      }
      for (const [key, extension] of Object.entries(extendedRoutes))
        this.#extend(key, extension as Extension);
    }
  }

  /** Throws BAD_REQUEST or UNSUPPORTED if the request is malformed or matches no route. */
  readCall(request: IncomingMessage): AdminCall {
    for (const feature of this.#features) {
      const call = feature.readCall?.(request);
      if (call != null) return call;
    }
    return readCall(request, this.routes);
  }

  #extend(key: string, extension: Extension): void {
    const inner = this.routes.get(key) as RouteDeclaration;
    const handle = (context: RouteContext): Promise<unknown> =>
      extension(context, async () => inner.handle(context));
    this.routes.set(key, { ...inner, handle });
  }
}

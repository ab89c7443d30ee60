/** Parses an admin request into its route, names and parameters. */
import type { IncomingMessage } from 'node:http';
import { badRequest } from '../../../src/base/errors.ts';
import { normalizeTarget, queryOf } from '../transport/request-target.ts';
import type { RouteDeclaration } from './route.ts';

export interface AdminCall {
  /** The route's key in the table, for example `DELETE /-/volumes/NAME/snapshots/NAME`. */
  readonly route: string;
  readonly declaration: RouteDeclaration;
  /** The first name in the path, or empty if there is none. */
  readonly name: string;
  /** The second name in the path. */
  readonly part: string;
  /** Each parameter has one value, so the role check and the route read the same one. */
  readonly search: URLSearchParams;
  /** True for a route of another API, whose handler decides which parameters it takes. */
  readonly isOfOtherApi?: true;
}

/** Throws BAD_REQUEST if the request is malformed or matches no route. */
export function readCall(request: IncomingMessage, routes: ReadonlyMap<string, RouteDeclaration>): AdminCall {
  const target = normalizeTarget(request.url ?? '/');
  const pathname = target.replace(/\?.*$/s, '');
  const words = pathname.split('/').slice(2).map(decodedSegment);
  const kinds = words.map((word, at) => (at % 2 === 1 && word !== '' ? 'NAME' : word));
  const route = `${request.method} /-/${kinds.filter((word) => word !== '').join('/')}`;
  const declaration = routes.get(route);
  // An encoded slash or a literal NAME must not pass for a route's own words.
  if (declaration === undefined || words.some((word, at) => at % 2 === 0 && /\/|^NAME$/.test(word))) {
    throw badRequest(`there is no endpoint ${request.method} ${pathname}`, {
      nextStep: 'See `tidemark --help` for the available operations.',
    });
  }
  return { route, declaration, name: words[1] ?? '', part: words[3] ?? '', search: queryOf(target) };
}

export function decodedSegment(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch (cause) {
    throw badRequest('the path is not valid percent-encoding', { cause });
  }
}

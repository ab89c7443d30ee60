/** Parses an admin request into its route, names and parameters. */
import type { IncomingMessage } from 'node:http';
import { type AdminRoute, adminRoute, type Need } from '../../../src/access/needs.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { normalizeTarget, queryOf } from '../transport/request-target.ts';

export interface AdminCall {
  /** The request's path, without the query. */
  readonly path: string;
  /** The method and path, with placeholders for names: `DELETE volumes/NAME/snapshots/NAME`. */
  readonly route: AdminRoute;
  /** The roles that the route requires. */
  readonly need: Need;
  /** The first name in the path, or empty if there is none. */
  readonly name: string;
  /** The second name in the path. */
  readonly part: string;
  /** Each parameter has one value, so the role check and the route read the same one. */
  readonly search: URLSearchParams;
}

/** Throws BAD_REQUEST if the request is malformed or matches no route in src/access/needs.ts. */
export function readCall(request: IncomingMessage): AdminCall {
  const target = normalizeTarget(request.url ?? '/');
  const pathname = target.replace(/\?.*$/s, '');
  const words = pathname.split('/').slice(2).map(decoded);
  const kinds = words.map((word, at) => (at % 2 === 1 && word !== '' ? 'NAME' : word));
  const known = adminRoute(`${request.method} ${kinds.filter((word) => word !== '').join('/')}`);
  // An encoded slash or a literal NAME must not pass for a route's own words.
  if (known === null || words.some((word, at) => at % 2 === 0 && /\/|^NAME$/.test(word))) {
    throw new TidemarkError('BAD_REQUEST', `there is no endpoint ${request.method} ${pathname}`, {
      nextStep: 'See `tidemark --help` for the available operations.',
    });
  }
  const { route, entry: need } = known;
  return { path: pathname, route, need, name: words[1] ?? '', part: words[3] ?? '', search: queryOf(target) };
}

function decoded(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch (cause) {
    throw new TidemarkError('BAD_REQUEST', 'the path is not valid percent-encoding', { cause });
  }
}

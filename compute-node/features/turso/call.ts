/** Recognizes the requests of Turso's platform API among those under `/-/`, and gives their errors Turso's form. */
import type { IncomingMessage } from 'node:http';
import { MAX_ORGANIZATION_CHARS } from '../../../src/register/tenant.ts';
import type { ErrorReport } from '../../session/errors.ts';
import { type AdminCall, decodedSegment } from '../../server/admin/call.ts';
import { errorBody } from '../../server/hrana/encode-result.ts';
import { HttpError } from '../../server/hrana/protocol-error.ts';
import { normalizeTarget, queryOf } from '../../server/transport/request-target.ts';
import { TURSO_ROUTES } from './routes.ts';

const PATH = /^\/-\/turso\/v1\/organizations\/([^/]+)\/(\w+)(?:\/([^/]+)((?:\/\w+)*))?\/?$/;

export function isTursoRequest({ url = '/' }: IncomingMessage): boolean {
  return url.startsWith('/-/turso/');
}

/** Returns null for a request to another API. Throws UNSUPPORTED for the calls that Tidemark lacks. */
export function readTursoCall(request: IncomingMessage): AdminCall | null {
  if (!isTursoRequest(request)) return null;
  const target = normalizeTarget(request.url ?? '/');
  const pathname = target.replace(/\?.*$/s, '');
  const [, organization = '', collection, name, rest] = PATH.exec(pathname) ?? [];
  const route = `${request.method} ${collection}${name === undefined ? '' : `/NAME${rest}`}`;
  const declaration = TURSO_ROUTES[route];
  if (declaration !== undefined && organization.length <= MAX_ORGANIZATION_CHARS)
    return {
      route,
      declaration,
      name: decodedSegment(name ?? ''),
      part: organization,
      search: queryOf(target),
      isOfOtherApi: true,
    };
  // Status 404 would tell the client that a database is missing.
  throw new HttpError(
    'UNSUPPORTED',
    `Tidemark does not support ${request.method} ${pathname.slice(0, 200)}`,
    'see docs/reference/turso-api.md for the supported calls; baseUrl must end in /-/turso/v1/, with the last slash',
    { status: 400 },
  );
}

export function encodeTursoError(report: ErrorReport): string {
  const { message, code } = errorBody(report);
  return JSON.stringify({ error: message, code });
}

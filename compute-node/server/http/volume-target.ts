/**
 * libSQL's clients and tools leave the volume out of the path: they send `x-namespace`, or ask for `/dump`
 * and `/info`. The volume is written into the target here, once, so that the role check, the endpoint, the
 * audit log and any compute node that the request is forwarded to all see the same one.
 */
import type { IncomingMessage } from 'node:http';
import { RESERVED_VOLUME_NAMES, VOLUME_NAME_PATTERN } from '../../../src/base/limits.ts';
import { SessionError } from '../../session/errors.ts';
import { DEFAULT_VOLUME, type Route } from './routes.ts';

export type HasVolume = (name: string) => Promise<boolean>;

/** What libSQL's server calls its first database. */
const DEFAULT_NAMESPACE = 'default';
/**
 * Paths of libSQL's server that are also valid names of volumes. A volume with such a name keeps its routes.
 */
const AMBIGUOUS_PATH = /^\/(dump|info)\/?(?:\?|$)/;

/** Returns false for nearly all requests, which then need no lookup. `route` is the original target's. */
export function needsVolumeInTarget(request: IncomingMessage, route: Route): boolean {
  if (route.kind !== 'volume') return false;
  return (route.isImplied && request.headers['x-namespace'] !== undefined) || ambiguousName(request) !== null;
}

/** Rewrites the target of a request that passes `needsVolumeInTarget`. Rejects with BAD_NAME or NO_QUORUM. */
export async function targetWithVolume(request: IncomingMessage, hasVolume: HasVolume): Promise<string> {
  const { url = '/', headers } = request;
  const namespace = headers['x-namespace'];
  if (namespace !== undefined) return `/${await volumeOf(String(namespace), hasVolume)}${url}`;
  const name = ambiguousName(request);
  return name !== null && (await hasVolume(name)) ? url : `/${DEFAULT_VOLUME}${url}`;
}

function ambiguousName({ method, url = '/', headers }: IncomingMessage): string | null {
  if (method !== 'GET' || /websocket/i.test(headers.upgrade ?? '')) return null;
  return AMBIGUOUS_PATH.exec(url)?.[1] ?? null;
}

async function volumeOf(namespace: string, hasVolume: HasVolume): Promise<string> {
  if (!VOLUME_NAME_PATTERN.test(namespace) || RESERVED_VOLUME_NAMES.has(namespace)) {
    throw new SessionError(
      'BAD_NAME',
      `x-namespace ${JSON.stringify(namespace.slice(0, 80))} is not a valid volume name`,
      'send the header once, with a name of 1 to 63 lower-case letters, digits and hyphens',
    );
  }
  return namespace === DEFAULT_NAMESPACE && !(await hasVolume(namespace)) ? DEFAULT_VOLUME : namespace;
}

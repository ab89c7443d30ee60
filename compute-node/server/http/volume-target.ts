/**
 * libSQL's clients and tools leave the volume out of the path: they send `x-namespace` or `x-namespace-bin`,
 * or ask for `/dump` and `/info`. The volume is written into the target here, once, so that the role check, the
 * endpoint, the audit log and any compute node that the request is forwarded to all see the same one.
 */
import type { IncomingMessage } from 'node:http';
import { RESERVED_VOLUME_NAMES, VOLUME_NAME_PATTERN } from '../../../src/base/limits.ts';
import { SessionError } from '../../session/errors.ts';
import type { Route } from './routes.ts';

export type HasVolume = (name: string) => Promise<boolean>;

/** What libSQL's server calls its first database. */
export const DEFAULT_NAMESPACE = 'default';
const BASE64 = /^[A-Za-z\d+/]+={0,2}$/;
/**
 * Paths of libSQL's server that are also valid names of volumes. A volume with such a name keeps its routes.
 */
const AMBIGUOUS_PATH = /^\/(dump|info)\/?(?:\?|$)/;

/** Returns false for nearly all requests, which then need no lookup. `route` is the original target's. */
export function needsVolumeInTarget(request: IncomingMessage, route: Route): boolean {
  if (route.kind !== 'volume') return false;
  return (route.isImplied && namespaceOf(request) !== null) || ambiguousName(request) !== null;
}

/**
 * Rewrites the target of a request that passes `needsVolumeInTarget`. Returns null if it names no volume after all.
 * Rejects with BAD_NAME or NO_QUORUM.
 */
export async function targetWithVolume(
  request: IncomingMessage,
  hasVolume: HasVolume,
): Promise<string | null> {
  const { url = '/' } = request;
  const namespace = namespaceOf(request);
  if (namespace === null) return (await isVolume(ambiguousName(request) ?? '', hasVolume)) ? url : null;
  const mayBeDefault = namespace === DEFAULT_NAMESPACE || mayBeHostLabel(request);
  if (mayBeDefault && !(await isVolume(namespace, hasVolume))) return null;
  return `/${checked(namespace)}${url}`;
}

/**
 * An embedded replica always sends `x-namespace-bin`, in Base64. Unless its program has chosen a namespace, the
 * header holds the first label of the host's name, or `default` if the name has no dot.
 */
function namespaceOf({ headers }: IncomingMessage): string | null {
  const { 'x-namespace': plain, 'x-namespace-bin': encoded } = headers;
  if (plain !== undefined) return String(plain);
  if (encoded === undefined) return null;
  const namespace = decodeNamespace(String(encoded));
  const forwardedHost = /\bhost="?([^;,"]+)/i.exec(headers.forwarded ?? '')?.[1];
  const hosts = [headers.host, headers['x-forwarded-host'], forwardedHost];
  const isOfHost = hosts.some(
    (host) => /^([^.,]+)\./.exec(String(host))?.[1]?.toLowerCase() === namespace.toLowerCase(),
  );
  return isOfHost || namespace === DEFAULT_NAMESPACE ? null : namespace;
}

export function decodeNamespace(encoded: string): string {
  // Node.js would skip invalid characters, and could decode a repeated header to its first value.
  return BASE64.test(encoded) ? Buffer.from(encoded, 'base64').toString() : `${encoded} (not Base64)`;
}

/** Returns true if a proxy may have replaced the host's name, from which a replica takes its default namespace. */
function mayBeHostLabel({ httpVersion, headers }: IncomingMessage): boolean {
  if ('x-namespace' in headers || 'x-forwarded-host' in headers || /\bhost=/i.test(headers.forwarded ?? ''))
    return false;
  // An embedded replica itself sends none of these.
  return (
    httpVersion === '1.0' ||
    headers.connection === 'close' ||
    ['x-forwarded-for', 'x-real-ip', 'forwarded', 'via'].some((name) => name in headers)
  );
}

async function isVolume(name: string, hasVolume: HasVolume): Promise<boolean> {
  return VOLUME_NAME_PATTERN.test(name) && (await hasVolume(name));
}

/** Returns `dump` or `info` if the path could be that endpoint or a volume with that name. */
export function ambiguousName({ method, url = '/', headers }: IncomingMessage): string | null {
  if (method !== 'GET' || /websocket/i.test(headers.upgrade ?? '')) return null;
  return AMBIGUOUS_PATH.exec(url)?.[1] ?? null;
}

function checked(namespace: string): string {
  if (!VOLUME_NAME_PATTERN.test(namespace) || RESERVED_VOLUME_NAMES.has(namespace)) {
    throw new SessionError(
      'BAD_NAME',
      `x-namespace ${JSON.stringify(namespace.slice(0, 80))} is not a valid volume name`,
      'send the header once, with a name of 1 to 63 lower-case letters, digits and hyphens',
    );
  }
  return namespace;
}

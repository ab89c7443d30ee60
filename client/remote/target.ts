/**
 * Parses the address of a command's compute node and volume: `http://host:port/volume`, in any of the forms
 * that clients use. Several addresses of one cluster are separated by commas.
 */
import type { Agent } from 'node:http';
import { isIP } from 'node:net';
import { badRequest, TidemarkError } from '../../src/base/errors.ts';
import { RESERVED_VOLUME_NAMES, VOLUME_NAME_PATTERN } from '../../src/base/limits.ts';
import {
  bareHost,
  hostOfVolume,
  nameInHost,
  splitAddress,
  type VolumeDomain,
} from '../../src/access/volume-domain.ts';

export const DEFAULT_URL = 'http://127.0.0.1:8080';
export const DEFAULT_VOLUME = 'main';

export interface Target {
  /** The origin as `http://host:port`, without a path. */
  readonly httpOrigin: string;
  readonly wsOrigin: string;
  /**
   * The volume name, or `main` if the URL has no path. It may include a routing label (`dev~reports`) and a
   * point in time (`dev@lsn:12`), which the server validates.
   */
  readonly volume: string;
  readonly authToken: string | null;
  /** An agent that trusts the right certificates when Node's defaults are not enough. */
  readonly httpsAgent?: Agent;
  /** True if the token and the agent are those of the machine that the command runs on. They are for no other URL. */
  readonly isOfMachine?: true;
  /** Present if `locate` has found that the origin is a volume's host name. */
  readonly domain?: VolumeDomain;
  /** True if the URL has no path, and its host name may address a volume. `locate` finds out. */
  readonly mayBeOfHost?: boolean | undefined;
  /** All compute nodes in the user's order, if there are several. `chooseNode` moves the target to one that responds. */
  readonly choices?: readonly Pick<Target, 'httpOrigin' | 'wsOrigin' | 'authToken'>[] | undefined;
}

const SCHEME = /^[a-z][a-z0-9+.-]*:\/\//i;

/** Parses one URL or several. An address without a scheme uses https if `httpsAgent` is given, and http otherwise. */
export function parseTarget(text: string, authToken: string | null, httpsAgent?: Agent): Target {
  const all = splitUrls(text).map((url) => parseOne(url, authToken, httpsAgent));
  const [first = parseOne(text, authToken, httpsAgent)] = all;
  if (all.length < 2) return first;
  const other = all.find(({ volume }) => volume !== first.volume);
  if (other !== undefined) {
    throw badRequest(`the URLs name different volumes: '${first.volume}' and '${other.volume}'`, {
      nextStep: 'Give every URL the same path, or none.',
    });
  }
  const choices = all.map((each) => ({
    httpOrigin: each.httpOrigin,
    wsOrigin: each.wsOrigin,
    authToken: each.authToken,
  }));
  return { ...first, choices };
}

/** A comma may also be part of a point in time or of a token. After those, only a scheme begins the next URL. */
function splitUrls(text: string): readonly string[] {
  const urls: string[] = [];
  for (const piece of text.split(',')) {
    const isContinuation = /[?@]/.test(urls.at(-1) ?? '') && !SCHEME.test(piece.trim());
    urls.push(isContinuation ? `${urls.pop()},${piece}` : piece.trim());
  }
  return urls.filter((url) => url !== '');
}

/** Returns the origins in the user's order, whichever node has been chosen. */
export function originsOf(target: Target): readonly string[] {
  return (target.choices ?? [target]).map(({ httpOrigin }) => httpOrigin);
}

function parseOne(text: string, authToken: string | null, httpsAgent?: Agent): Target {
  const url = parseUrl(text, httpsAgent === undefined ? 'http' : 'https');
  const isSecure = secure(url);
  if (isSecure === null) {
    throw badUrl(text, `the protocol "${url.protocol.replace(':', '')}" is not supported`);
  }
  if (url.hostname === '') throw badUrl(text, 'it has no host');
  const path = decodePath(url.pathname, text);
  const volume = path === '' ? DEFAULT_VOLUME : path;
  const [name] = splitAddress(volume);
  // At a volume's host name, the path may be just `@-15m` or `~read`.
  if (name !== '' || !mayNameVolume(url)) checkVolume(name);
  const token = url.searchParams.get('authToken') ?? authToken;
  return {
    httpOrigin: `${isSecure ? 'https' : 'http'}://${url.host}`,
    wsOrigin: `${isSecure ? 'wss' : 'ws'}://${url.host}`,
    volume,
    authToken: token === '' ? null : token,
    ...(httpsAgent === undefined ? {} : { httpsAgent }),
    ...(path === '' && mayNameVolume(url) ? { mayBeOfHost: true } : {}),
  };
}

/** Returns false for IP addresses and names without a dot, which cannot be under a volume domain. */
export function mayNameVolume({ hostname }: URL): boolean {
  return hostname.includes('.') && isIP(hostname) === 0;
}

/** Returns the origin for a request about `volume`. One volume's host name refuses requests about another. */
export function originFor({ httpOrigin, domain }: Target, volume: string | null): string {
  if (domain === undefined || volume === null) return httpOrigin;
  const url = new URL(httpOrigin);
  // A proxy may serve the volume under a name outside the domain.
  if (nameInHost(domain, bareHost(url.host)) === null) return httpOrigin;
  url.hostname = hostOfVolume(domain, splitAddress(volume)[0]) ?? url.hostname;
  return url.origin;
}

/**
 * Matches a volume name, as opposed to an address. `localhost` is the only bare host name that is common
 * without a port. The point in time after `@` may contain colons.
 */
const VOLUME_ALONE = /^(?!localhost$)[^@:/.]+(?:@.*)?$/s;

export function isVolumeAlone(text: string): boolean {
  return VOLUME_ALONE.test(text);
}

/** Resolves `dev` or `main@-15m` to a volume on the compute node of `here`. Any other text is a URL. */
export function parsePlace(text: string, here: Target): Target {
  if (isVolumeAlone(text)) return withVolume(here, text);
  const there = parseTarget(text, here.authToken, here.httpsAgent);
  if (here.isOfMachine !== true) return there;
  const isOwnCluster = originsOf(there).every((origin) => originsOf(here).includes(origin));
  return isOwnCluster ? { ...there, mayBeOfHost: undefined, isOfMachine: true } : parseTarget(text, null);
}

export function agentOf({ httpOrigin, httpsAgent }: Target): Agent | undefined {
  return httpOrigin.startsWith('https:') ? httpsAgent : undefined;
}

/** Returns a target for another volume on the same compute node. */
export function withVolume(target: Target, volume: string): Target {
  checkVolume(splitAddress(volume)[0]);
  return { ...target, volume, mayBeOfHost: undefined };
}

/**
 * Returns the URL to give to clients. The trailing slash matters: over HTTP, `@libsql/client` resolves its
 * paths relative to the URL, so without the slash it would drop the last segment.
 */
export function targetUrl({ httpOrigin, volume }: Target): string {
  return `${httpOrigin}/${encodeURI(volume)}/`;
}

export function checkVolume(name: string): void {
  if (RESERVED_VOLUME_NAMES.has(name)) {
    throw new TidemarkError(
      'BAD_NAME',
      `"${name}" is reserved by the client protocol and cannot be a volume name`,
      {
        nextStep: 'Choose another name.',
      },
    );
  }
  if (VOLUME_NAME_PATTERN.test(name)) return;
  throw new TidemarkError('BAD_NAME', `"${name}" is not a valid volume name`, {
    nextStep: 'Use 1 to 63 characters from a–z, 0–9 and "-", starting with a letter or digit.',
  });
}

function parseUrl(text: string, scheme: string): URL {
  // Users often omit the scheme, as in `localhost:8080/dev` or `127.0.0.1:8080`.
  const spelled = SCHEME.test(text) ? text : `${scheme}://${text}`;
  try {
    return new URL(spelled);
  } catch (cause) {
    throw badUrl(text, 'it cannot be parsed', cause);
  }
}

function secure(url: URL): boolean | null {
  switch (url.protocol) {
    case 'http:':
    case 'ws:':
      return false;
    case 'https:':
    case 'wss:':
      return true;
    case 'libsql:':
      return url.searchParams.get('tls') !== '0';
    default:
      return null;
  }
}

function decodePath(path: string, text: string): string {
  try {
    return decodeURIComponent(path.replace(/^\/+|\/+$/g, ''));
  } catch (cause) {
    throw badUrl(text, 'its path cannot be decoded', cause);
  }
}

function badUrl(text: string, why: string, cause?: unknown): TidemarkError {
  return badRequest(`"${text}" is not a valid compute node URL: ${why}`, {
    cause,
    nextStep: `Use a URL such as ${DEFAULT_URL} or ${DEFAULT_URL}/VOLUME/.`,
  });
}

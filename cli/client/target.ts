/**
 * Where a command finds its compute node and volume: `http://host:port/volume` in any of the spellings that
 * clients use.
 */
import type { Agent } from 'node:http';
import { TidemarkError } from '../../src/base/errors.ts';
import { RESERVED_VOLUME_NAMES, VOLUME_NAME_PATTERN } from '../../src/base/limits.ts';

export const DEFAULT_URL = 'http://127.0.0.1:8080';
export const DEFAULT_VOLUME = 'main';

export interface Target {
  /** `http://host:port`, no path. */
  readonly httpOrigin: string;
  readonly wsOrigin: string;
  /**
   * `main` when the URL has no path; may carry where it is to be read (`dev~reports`) and a moment
   * (`dev@lsn:12`), which the server judges.
   */
  readonly volume: string;
  readonly authToken: string | null;
  /** Knows which certificates to trust, where Node's defaults will not do. */
  readonly httpsAgent?: Agent;
}

/** With an `httpsAgent`, an address without a scheme means https. */
export function parseTarget(text: string, authToken: string | null, httpsAgent?: Agent): Target {
  const url = parseUrl(text, httpsAgent === undefined ? 'http' : 'https');
  const isSecure = secure(url);
  if (isSecure === null) {
    throw badUrl(text, `"${url.protocol.replace(':', '')}" is not a protocol of a compute node`);
  }
  if (url.hostname === '') throw badUrl(text, 'it names no host');
  const path = decodePath(url.pathname, text);
  const volume = path === '' ? DEFAULT_VOLUME : path;
  checkVolume(volume.replace(/[~@].*$/s, ''));
  const token = url.searchParams.get('authToken') ?? authToken;
  return {
    httpOrigin: `${isSecure ? 'https' : 'http'}://${url.host}`,
    wsOrigin: `${isSecure ? 'wss' : 'ws'}://${url.host}`,
    volume,
    authToken: token === '' ? null : token,
    ...(httpsAgent === undefined ? {} : { httpsAgent }),
  };
}

/**
 * No URL has a name alone, and none but `localhost` is common without a port. A moment may hold colons,
 * slashes never.
 */
const VOLUME_ALONE = /^(?!localhost$)[^@:/.]+(?:@.*)?$/s;

/** `dev`, `main@-15m`: a volume or a moment of it at the compute node of `here`; anything else is a URL. */
export function parsePlace(text: string, here: Target): Target {
  return VOLUME_ALONE.test(text)
    ? withVolume(here, text)
    : parseTarget(text, here.authToken, here.httpsAgent);
}

export function agentOf({ httpOrigin, httpsAgent }: Target): Agent | undefined {
  return httpOrigin.startsWith('https:') ? httpsAgent : undefined;
}

/** The same compute node, another volume. */
export function withVolume(target: Target, volume: string): Target {
  checkVolume(volume.replace(/[~@].*$/s, ''));
  return { ...target, volume };
}

/**
 * The URL to give to clients. The slash at its end matters: `@libsql/client` resolves its paths against the
 * URL over HTTP, which takes the last segment away when no slash follows it, and would speak to `main`.
 */
export function targetUrl({ httpOrigin, volume }: Target): string {
  return volume === DEFAULT_VOLUME ? httpOrigin : `${httpOrigin}/${encodeURI(volume)}/`;
}

export function checkVolume(name: string): void {
  if (RESERVED_VOLUME_NAMES.has(name)) {
    throw new TidemarkError('BAD_NAME', `"${name}" is a path of the client protocol, not a volume`, {
      nextStep: 'Choose another name.',
    });
  }
  if (VOLUME_NAME_PATTERN.test(name)) return;
  throw new TidemarkError('BAD_NAME', `"${name}" cannot be the name of a volume`, {
    nextStep: 'Use 1 to 63 of a–z, 0–9 and "-", beginning with a letter or digit.',
  });
}

function parseUrl(text: string, scheme: string): URL {
  // `localhost:8080/dev` and `127.0.0.1:8080` are what people type.
  const spelled = /^[a-z][a-z0-9+.-]*:\/\//i.test(text) ? text : `${scheme}://${text}`;
  try {
    return new URL(spelled);
  } catch (cause) {
    throw badUrl(text, 'it cannot be read', cause);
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
  return new TidemarkError('BAD_REQUEST', `"${text}" is not the URL of a compute node: ${why}`, {
    cause,
    nextStep: `Write it like ${DEFAULT_URL} or ${DEFAULT_URL}/VOLUME/.`,
  });
}

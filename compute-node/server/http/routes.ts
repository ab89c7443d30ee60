/**
 * Maps a path to a volume and an endpoint. `/` and the protocol's own first segments name no volume (unnamed-volume.ts).
 * `/NAME/…` means the volume NAME, and `/NAME@WHEN/…` a point in time of it. `/NAME~read/…` reads on the
 * compute node that receives the request, and `/NAME~LABEL/…` on one with that label. `/NAME~SETTING=on/…`
 * gives every connection a PRAGMA setting.
 */
import { roleForPath, type VolumePath } from '../../../src/access/needs.ts';
import { RESERVED_VOLUME_NAMES, VOLUME_NAME_PATTERN } from '../../../src/base/limits.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { SessionError } from '../../session/errors.ts';
import { type Settings, splitSettings } from '../../session/pragma-settings.ts';
import { normalizeTarget } from '../transport/request-target.ts';

export const DEFAULT_VOLUME = 'main';

export type ServerPage = 'health' | 'livez' | 'readyz' | 'version' | 'metrics';

export type Route =
  /** Paths under `/-/`. */
  | { readonly kind: 'admin' }
  | { readonly kind: 'page'; readonly page: ServerPage }
  /**
   * `volume` is NAME or NAME@WHEN. `path` is what follows it, without surrounding slashes: '' for the volume
   * itself, or for example 'v2/pipeline'.
   */
  | {
      readonly kind: 'volume';
      readonly volume: string;
      readonly path: string;
      /** The path names no volume, and `main` stands in for it. */
      readonly isImplied: boolean;
      /** Where to read: NEARBY, or the label of a compute node. If it is absent, any node will do. */
      readonly place?: string;
      readonly settings?: Settings;
    };

export const NEARBY = 'read';

/** The labels that `--label` accepts. */
export const LABEL_PATTERN = /^[a-z0-9][a-z0-9-]{0,31}$/;

const PAGES: ReadonlySet<string> = new Set<ServerPage>(['health', 'livez', 'readyz', 'version', 'metrics']);

/** The gRPC methods that embedded replicas call, as SERVICE/METHOD. */
export type ReplicaPath = Extract<VolumePath<'POST'>, `${string}.${string}`>;

export function isReplicaPath(path: string): path is ReplicaPath {
  return path.includes('.') && roleForPath('POST', path) !== null;
}

/** Nearly all requests have such a target, which needs neither normalizing nor decoding. */
const STREAM_TARGET = /^\/(?:([a-z\d][a-z\d-]*)\/)?(v[23]\/(?:pipeline|cursor))$/;

/** Parses a request's target. Throws BAD_NAME or BAD_REQUEST. */
export function parseRoute(url: string): Route {
  const [, name, endpoint] = STREAM_TARGET.exec(url) ?? [];
  const volume = name ?? DEFAULT_VOLUME;
  if (endpoint !== undefined && !RESERVED_VOLUME_NAMES.has(volume) && VOLUME_NAME_PATTERN.test(volume))
    return { kind: 'volume', volume, path: endpoint, isImplied: name === undefined };
  const path = normalizeTarget(url).replace(/\?.*$/s, '');
  const segments = path.split('/').filter((segment) => segment !== '');
  const [first, ...rest] = segments;
  if (first === undefined) return { kind: 'volume', volume: DEFAULT_VOLUME, path: '', isImplied: true };
  if (first === '-') return { kind: 'admin' };
  if (RESERVED_VOLUME_NAMES.has(first) || isReplicaPath(segments.join('/'))) {
    if (PAGES.has(first) && rest.length === 0) return { kind: 'page', page: first as ServerPage };
    return { kind: 'volume', volume: DEFAULT_VOLUME, path: segments.join('/'), isImplied: true };
  }
  const [address, settings] = splitSettings(decoded(first));
  return {
    kind: 'volume',
    ...volumeAndPlace(address),
    ...(settings.size > 0 ? { settings } : null),
    path: rest.join('/'),
    isImplied: false,
  };
}

function volumeAndPlace(text: string): { readonly volume: string; readonly place?: string } {
  const parts = /^([^~@]*)~([^@]*)(.*)$/s.exec(text);
  if (parts === null) return { volume: checkedName(text) };
  const [, name = '', place = '', pointInTime = ''] = parts;
  if (!LABEL_PATTERN.test(place)) {
    throw new SessionError(
      'BAD_NAME',
      `${JSON.stringify(place.slice(0, 80))} is not a valid read target`,
      'use /VOLUME~read/, or /VOLUME~LABEL/ with the label of a compute node; a setting has a value, as in /VOLUME~foreign_keys=off/',
    );
  }
  return { volume: checkedName(name + pointInTime), place };
}

function decoded(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    throw new SessionError('BAD_REQUEST', 'the path is not valid percent-encoding');
  }
}

function checkedName(text: string): string {
  const { name } = splitPointInTime(text);
  if (!VOLUME_NAME_PATTERN.test(name)) {
    throw new SessionError(
      'BAD_NAME',
      `${JSON.stringify(name.slice(0, 80))} is not a valid volume name`,
      'names have 1 to 63 lower-case letters, digits and hyphens, and do not begin with a hyphen',
    );
  }
  return text;
}

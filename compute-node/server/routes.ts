/**
 * Paths → volume and endpoint. `/` and the protocol's own first segments mean the volume `main`; `/NAME/…`
 * means the volume NAME, `/NAME@WHEN/…` a moment of it. `/NAME~read/…` reads at the compute node that is asked,
 * `/NAME~LABEL/…` at one that was started for that.
 */
import { RESERVED_VOLUME_NAMES, VOLUME_NAME_PATTERN } from '../../src/base/limits.ts';
import { splitMoment } from '../../src/timeline/moment.ts';
import { SessionError } from '../session/errors.ts';
import { normalizeTarget } from './transport/request-target.ts';

export const DEFAULT_VOLUME = 'main';

export type ServerPage = 'health' | 'livez' | 'readyz' | 'version' | 'metrics';

export type Route =
  /** Paths under `/-/`. */
  | { readonly kind: 'admin' }
  | { readonly kind: 'page'; readonly page: ServerPage }
  /**
   * `volume`: NAME or NAME@WHEN. `path` is what follows the volume, without slashes around it: '' for the
   * volume itself, 'v2/pipeline'…
   */
  | {
      readonly kind: 'volume';
      readonly volume: string;
      readonly path: string;
      /** The path names no volume. */
      readonly isImplied: boolean;
      /** Where it is to be read: NEARBY, or at a compute node of that label. Absent: wherever. */
      readonly place?: string;
    };

export const NEARBY = 'read';

/** As `--label` takes them. */
export const LABEL_PATTERN = /^[a-z0-9][a-z0-9-]{0,31}$/;

const PAGES: ReadonlySet<string> = new Set<ServerPage>(['health', 'livez', 'readyz', 'version', 'metrics']);

/** `url` is the request's target. Throws BAD_NAME, BAD_REQUEST. */
export function parseRoute(url: string): Route {
  const path = normalizeTarget(url).replace(/\?.*$/s, '');
  const segments = path.split('/').filter((segment) => segment !== '');
  const [first, ...rest] = segments;
  if (first === undefined) return { kind: 'volume', volume: DEFAULT_VOLUME, path: '', isImplied: true };
  if (first === '-') return { kind: 'admin' };
  if (RESERVED_VOLUME_NAMES.has(first)) {
    if (PAGES.has(first) && rest.length === 0) return { kind: 'page', page: first as ServerPage };
    return { kind: 'volume', volume: DEFAULT_VOLUME, path: segments.join('/'), isImplied: true };
  }
  return { kind: 'volume', ...volumeAndPlace(first), path: rest.join('/'), isImplied: false };
}

function volumeAndPlace(segment: string): { readonly volume: string; readonly place?: string } {
  const text = decoded(segment);
  const parts = /^([^~@]*)~([^@]*)(.*)$/s.exec(text);
  if (parts === null) return { volume: checkedName(text) };
  const [, name = '', place = '', moment = ''] = parts;
  if (!LABEL_PATTERN.test(place)) {
    throw new SessionError(
      'BAD_NAME',
      `${JSON.stringify(place.slice(0, 80))} is no place to read at`,
      'use /VOLUME~read/, or /VOLUME~LABEL/ with the label of a compute node',
    );
  }
  return { volume: checkedName(name + moment), place };
}

function decoded(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    throw new SessionError('BAD_REQUEST', 'the path is not valid percent-encoding');
  }
}

function checkedName(text: string): string {
  const { name } = splitMoment(text);
  if (!VOLUME_NAME_PATTERN.test(name)) {
    throw new SessionError(
      'BAD_NAME',
      `${JSON.stringify(name.slice(0, 80))} cannot be the name of a volume`,
      'names have 1 to 63 lower-case letters, digits and hyphens, and do not begin with a hyphen',
    );
  }
  return text;
}

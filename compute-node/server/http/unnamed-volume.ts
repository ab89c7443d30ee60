/**
 * Chooses the volume of a request that names none in its path, its host name or a header. That is often a mistake:
 * libSQL's clients drop the name from a URL that lacks its last slash.
 */
import { SessionError } from '../../session/errors.ts';
import type { AccessClient } from '../access/caller.ts';
import { DEFAULT_VOLUME } from './routes.ts';

export interface UnnamedRules {
  /** The volume that the operator has chosen for such requests. */
  readonly defaultVolume: string | null;
  /** Returns true if `main` serves them now, because it is the only volume. */
  readonly isMainAlone: () => Promise<boolean>;
}

/** Returns the only volume of the client's token, or else the operator's default. */
export function declaredVolume({ defaultVolume }: UnnamedRules, { grants }: AccessClient): string | null {
  const [only, ...others] = new Set(grants.map(({ volumes }) => volumes));
  return only === undefined || only.includes('*') || others.length > 0 ? defaultVolume : only;
}

/** For a request without a declared volume. Rejects with BAD_NAME or NO_QUORUM. */
export async function onlyVolume({ isMainAlone }: UnnamedRules): Promise<string> {
  if (await isMainAlone()) return DEFAULT_VOLUME;
  throw new SessionError(
    'BAD_NAME',
    'the request names no volume',
    "end the URL with the volume's name and a slash, such as /main/, because clients drop a name without that slash",
  );
}

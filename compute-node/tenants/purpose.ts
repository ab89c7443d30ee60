/** Finds a volume's purpose (src/register/purpose.ts) in the cached listing. */
import { type Purpose, purposeByName } from '../../src/register/purpose.ts';
import type { NamedVolume, VolumeDirectory } from '../cluster/io/directory.ts';
import { purposeByMode } from '../timelines/origin.ts';

/** The caller has refreshed the listing since it learned of the volume. */
export function purposeOf(
  { listing, settings }: Pick<VolumeDirectory, 'listing' | 'settings'>,
  { name, volume }: Pick<NamedVolume, 'name' | 'volume'>,
): Purpose {
  const { mode, purpose } = settings.listed(volume);
  const byMode = purposeByMode(name, mode);
  if (byMode !== null) return byMode;
  if (purpose === undefined) return purposeByName(name);
  // A user who removes the expiry of a temporary clone takes it over.
  return purpose === 'user' || listing.retention(volume)?.expiresAtMicros === undefined ? 'user' : purpose;
}

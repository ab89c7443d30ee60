/** Finds a volume's purpose (src/register/purpose.ts) in the cached listing, or in its registers. */
import type { Purpose } from '../../../src/register/purpose.ts';
import type { NamedVolume, VolumeDirectory } from '../../cluster/io/directory.ts';
import { readRetention } from '../../cluster/io/volume-registers.ts';
import { lifetimeOf } from '../lifetime.ts';

type Listings = Pick<VolumeDirectory, 'listing' | 'settings'>;

/**
 * Returns all volumes by name, after refreshing their settings and whatever else `purposeOf` needs. That is usually a
 * third of the listing, which a compute node that has just started must load first. Rejects with NO_QUORUM.
 */
export async function listWithPurposes({ listing, settings }: Listings): Promise<readonly NamedVolume[]> {
  // The names come first, because a creation writes them last.
  const all = await listing.names.list();
  await settings.cached.refresh();
  if (all.some(({ volume }) => (settings.listed(volume).purpose ?? 'user') !== 'user'))
    await listing.refresh();
  return all;
}

/** The volume must come from `listWithPurposes`. */
export function purposeOf(
  { listing, settings }: Listings,
  { name, volume }: Pick<NamedVolume, 'name' | 'volume'>,
): Purpose {
  const stored = settings.listed(volume);
  const retention = (stored.purpose ?? 'user') === 'user' ? null : listing.retention(volume);
  return lifetimeOf({ name, settings: stored, retention }).purpose;
}

/** Returns the committed purpose of the name's volume, or null if the name is free. Rejects with NO_QUORUM. */
export async function readPurpose(directory: VolumeDirectory, name: string): Promise<Purpose | null> {
  const named = await directory.lookup(name);
  if (named === null) return null;
  const settings = await directory.settings.read(named.volume);
  const retention =
    (settings.purpose ?? 'user') === 'user' ? null : await readRetention(directory.registers, named);
  return lifetimeOf({ name, settings, retention }).purpose;
}

/**
 * Recognizes the copies that Tidemark makes for itself. They get no backup, which would outlive the customer under
 * another name. A user keeps such a copy by removing its expiry, protecting it or giving it a snapshot.
 */
import { purposeByName } from '../../../../src/register/purpose.ts';
import type { RetentionValue, SettingsValue } from '../../../../src/register/values.ts';
import type { NamedVolume, VolumeDirectory } from '../../../cluster/io/directory.ts';
import { readRetention } from '../../../cluster/io/volume-registers.ts';
import { originOf } from '../../../timelines/origin.ts';
import { isSnapshotPin } from '../../../timelines/pins/pins.ts';

export async function isTemporary(
  { settings, registers, listing }: VolumeDirectory,
  named: NamedVolume,
): Promise<boolean> {
  // What `beganAsCopy` reads never changes, so the cache's age does not matter.
  const stored = settings.cached.get(named.volume) ?? (await settings.read(named.volume));
  if (!beganAsCopy(named.name, stored)) return false;
  const retention = await readRetention(registers, named);
  const isExpiring = willExpire(listing.names.get(named.name), stored, retention);
  return retention.dropped || isExpiring;
}

/** Works like `isTemporary` as of the listing's last refresh. */
export function isListedTemporary(
  { settings, listing }: VolumeDirectory,
  { name, volume }: Pick<NamedVolume, 'name' | 'volume'>,
): boolean {
  const stored = settings.listed(volume);
  return beganAsCopy(name, stored) && willExpire(listing.names.get(name), stored, listing.retention(volume));
}

function willExpire(
  named: NamedVolume | null,
  { mode }: SettingsValue,
  retention: RetentionValue | null,
): boolean {
  if (retention?.expiresAtMicros === undefined || named?.tenant?.deleteProtection === true) return false;
  // A keeper's snapshot is in the backup of the volume that it was made from.
  return originOf(mode).keeps !== undefined || !retention.pins.some(isSnapshotPin);
}

function beganAsCopy(name: string, { mode, purpose = purposeByName(name) }: SettingsValue): boolean {
  return purpose !== 'user' || originOf(mode).keeps !== undefined;
}

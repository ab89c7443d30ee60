/**
 * Recognizes the copies that Tidemark makes for itself. They get no backup, which would outlive the customer under
 * another name. A user adopts such a copy by removing its expiry.
 */
import { purposeByName } from '../../../src/register/purpose.ts';
import type { SettingsValue } from '../../../src/register/values.ts';
import type { NamedVolume, VolumeDirectory } from '../../cluster/io/directory.ts';
import { readRetention } from '../../cluster/io/volume-registers.ts';
import { originOf } from '../../timelines/origin.ts';

export async function isTemporary(
  { settings, registers }: VolumeDirectory,
  named: NamedVolume,
): Promise<boolean> {
  // What `beganAsCopy` reads never changes, so the cache's age does not matter.
  const stored = settings.cached.get(named.volume) ?? (await settings.read(named.volume));
  if (!beganAsCopy(named.name, stored)) return false;
  const { dropped, expiresAtMicros } = await readRetention(registers, named);
  return dropped || expiresAtMicros !== undefined;
}

/** Works like `isTemporary` as of the listing's last refresh. */
export function isListedTemporary(
  { settings, listing }: VolumeDirectory,
  { name, volume }: Pick<NamedVolume, 'name' | 'volume'>,
): boolean {
  return (
    beganAsCopy(name, settings.listed(volume)) && listing.retention(volume)?.expiresAtMicros !== undefined
  );
}

function beganAsCopy(name: string, { mode, purpose = purposeByName(name) }: SettingsValue): boolean {
  return purpose !== 'user' || originOf(mode).keeps !== undefined;
}

/** Stands in for registers that earlier releases did not write. */
import type { VolumeId } from '../../src/log/lsn.ts';
import { REGISTER_FORMAT, type SettingsValue } from '../../src/register/values.ts';

/** A volume of release 0.1.0 has no settings register. It enforced no foreign keys, and its rows may rely on that. */
export function settingsWithoutRegister(volume: VolumeId): SettingsValue {
  return { format: REGISTER_FORMAT, volume, foreignKeys: false };
}

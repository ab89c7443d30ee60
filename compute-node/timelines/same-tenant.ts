/**
 * Keeps an operation with the tenant for which it began. While the operation waits, its volume may be dropped and another
 * customer may take the name, so every later lookup of the name goes through here.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import { isOfTenant, tenantOf } from '../../src/register/tenant.ts';
import type { NamedVolume, VolumeDirectory } from '../cluster/io/directory.ts';

/** Returns `now` if it is `earlier`, or its successor by a reset or a switch. Throws VOLUME_DROPPED otherwise. */
export function requireSameTenant(earlier: NamedVolume, now: NamedVolume | null): NamedVolume {
  if (now === null) throw droppedWhileWaiting(earlier.name);
  if (now.volume === earlier.volume || isOfTenant(now, tenantOf(earlier).id)) return now;
  throw droppedWhileWaiting(earlier.name);
}

export async function lookUpAgain(directory: VolumeDirectory, earlier: NamedVolume): Promise<NamedVolume> {
  return requireSameTenant(earlier, await directory.lookup(earlier.name));
}

export function droppedWhileWaiting(name: string): TidemarkError {
  return new TidemarkError('VOLUME_DROPPED', `volume '${name}' was dropped while the request ran`, {
    nextStep: 'If another volume has the name now, it was not changed. Check whose it is before you retry.',
  });
}

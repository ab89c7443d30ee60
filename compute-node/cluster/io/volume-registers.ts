/** Reads the volume's manifest, which lists its runs and the storage nodes that hold it. */
import { TidemarkError } from '../../../src/base/errors.ts';
import { decodeRetention } from '../../../src/register/codec.ts';
import { decodeManifest } from '../../../src/register/manifest-codec.ts';
import { placeOf, type RegisterPlace, type VolumeRegister } from '../../../src/register/place.ts';
import { type ManifestValue, REGISTER_FORMAT, type RetentionValue } from '../../../src/register/values.ts';
import type { NamedVolume } from './directory.ts';
import type { Registers } from './registers.ts';

export async function readManifest(registers: Registers, named: NamedVolume): Promise<ManifestValue> {
  const { content } = await registers.readVolume('manifest', named.volume, placeOf(named));
  return decodeManifest(written(named, 'manifest', content.value));
}

export async function readRetention(registers: Registers, named: NamedVolume): Promise<RetentionValue> {
  const { content } = await registers.readVolume('retention', named.volume, placeOf(named));
  return decodeRetention(written(named, 'retention', content.value));
}

/**
 * Returns `value`, or throws VOLUME_DROPPED if it is null. A volume is named only after both registers are
 * committed, so it has been forgotten since.
 */
export function written(named: NamedVolume, register: VolumeRegister, value: Uint8Array | null): Uint8Array {
  if (value !== null) return value;
  throw new TidemarkError(
    'VOLUME_DROPPED',
    `volume '${named.name}' was dropped: its ${register} register is empty`,
    {
      nextStep: 'Run `tidemark volumes` to list the volumes that exist.',
    },
  );
}

/** Returns the name and the place of the registers of an open volume's log. */
export function namedOf({
  name,
  volume,
  members,
}: Pick<NamedVolume, 'name' | 'volume'> & {
  readonly members: { readonly registers: RegisterPlace };
}): NamedVolume {
  const { members: registerMembers, generation: registerGeneration } = members.registers;
  return { format: REGISTER_FORMAT, name, volume, registerMembers, registerGeneration };
}

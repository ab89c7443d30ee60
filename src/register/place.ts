/**
 * Locates a volume's registers and defines how one moves to other nodes. The last value on the old six nodes
 * is a tombstone that holds the register's value and its new location. A process that reads the tombstone
 * continues on the new six, starting from that value.
 *
 * The old and new sets may overlap, so a moved register gets a new key. Each generation is a separate
 * register, and no acceptor confuses the two. A process writes to the new register only after it, or a
 * process whose pointer it followed, has read the tombstone.
 */
import { softCrc32 } from '../base/crc32.ts';
import { type Format, isEnvelopeOf, openEnvelope, encodeEnvelope } from '../base/envelope.ts';
import { TidemarkError } from '../base/errors.ts';
import { FieldReader } from '../base/field-reader.ts';
import type { NodeId, VolumeId } from '../log/lsn.ts';
import { COPIES } from '../quorum/quorum.ts';
import { type NameValue, REGISTER_FORMAT } from './values.ts';
import { readId } from './fields.ts';

const MOVED: Format = { what: 'moved register', tag: 0x14, version: REGISTER_FORMAT };

export type VolumeRegister = 'manifest' | 'retention';

export interface RegisterPlace {
  readonly members: readonly NodeId[];
  /** The number of times that the register has moved. */
  readonly generation: number;
}

interface MovedRegister {
  /** The last value before the move, which is also the initial value at the new location. */
  readonly value: Uint8Array;
  readonly place: RegisterPlace;
}

export function registerKey(
  register: VolumeRegister,
  volume: VolumeId,
  { generation }: RegisterPlace,
): string {
  return generation === 0 ? `${register}/${volume}` : `${register}/${volume}-${generation}`;
}

export function placeOf({ registerMembers, registerGeneration }: NameValue): RegisterPlace {
  return { members: registerMembers, generation: registerGeneration };
}

export function encodeMoved({ value, place }: MovedRegister): Uint8Array {
  return encodeEnvelope(MOVED, [value, place.members, place.generation], softCrc32);
}

/**
 * Returns where the register at `place` has moved, or null if it has not. Throws CORRUPT unless the move
 * leads to a later generation.
 */
export function movedFrom(place: RegisterPlace, value: Uint8Array | null): MovedRegister | null {
  const moved = decodeMoved(value);
  if (moved === null || moved.place.generation > place.generation) return moved;
  throw new TidemarkError(
    'CORRUPT',
    `a register of generation ${place.generation} moved to generation ${moved.place.generation}, which is not newer`,
  );
}

/** Decodes a tombstone. Returns null for any other value. */
export function decodeMoved(bytes: Uint8Array | null): MovedRegister | null {
  // The checksum is seeded with the value's type, so every other type fails it. The caller decodes those.
  if (bytes === null || !isEnvelopeOf(MOVED, bytes, softCrc32)) return null;
  const fields = new FieldReader(MOVED.what, openEnvelope(MOVED, bytes, softCrc32));
  const value = new Uint8Array(fields.bytes('value'));
  const members = fields.list('member', readId) as NodeId[];
  const generation = fields.int('generation', 1);
  fields.end();
  fields.check(new Set(members).size === COPIES && members.length === COPIES, `expected ${COPIES} members`);
  return { value, place: { members, generation } };
}

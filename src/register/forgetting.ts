/**
 * Defines the rounds in which storage nodes forget dropped volumes (docs/internals/many-volumes.md), and which
 * registers belong to a volume. The newest round is the value of a register, and each storage node stores the one
 * that it has reached.
 */
import { softCrc32 } from '../base/crc32.ts';
import { encodeEnvelope, type Format, openEnvelope } from '../base/envelope.ts';
import { FieldReader } from '../base/field-reader.ts';
import type { Epoch } from '../log/epoch.ts';
import type { NodeId, VolumeId } from '../log/lsn.ts';
import { registerKey } from './place.ts';

const FORMAT: Format = { what: 'forgetting round', tag: 0x1d, version: 1 };
const MAX_TEXT_CHARS = 80;
/** Registers move once per replaced node. This bounds the keys that a round can make a node look for. */
const MAX_GENERATION = 10_000;

export const ROUND_KEY = 'retention/forgetting';
export const NAME_PREFIX = 'name/';
export const RECORD_PREFIX = 'volume/';
export const REPLICAS_PREFIX = 'retention/replicas-';
/** The writer id by which a proposer recognises the ballot floor. It sorts below every random one. */
export const FLOOR_WRITER = '-';

/** A volume's registers on the metadata nodes, apart from its record, have the keys `retention/KIND-ID`. */
const KINDS = ['settings', 'clock', 'merges', 'clones'];
const ID = '([0-9a-z]{16})';
const FIXED_KEY = new RegExp(`^(?:volume/|retention/(?:${KINDS.join('|')})-)${ID}$`);
const MOVABLE_KEY = new RegExp(`^(?:manifest|retention)/${ID}(?:-\\d+)?$`);

export interface ForgottenVolume {
  readonly volume: VolumeId;
  /** The highest generation that its registers may have reached (place.ts). */
  readonly generation: number;
}

/** A value that means the same as an empty register, under a key that may be used again. */
export interface ForgottenValue {
  readonly key: string;
  readonly acceptedBallot: Epoch;
  readonly acceptedVersion: number;
}

export interface ForgettingRound {
  readonly number: number;
  /** The ballot floor, which is above every ballot of the forgotten registers for which `hasFloor` holds. */
  readonly floor: number;
  /** The metadata nodes when the round began. A node that knows of a move uses the newest ones instead. */
  readonly members: readonly NodeId[];
  readonly volumes: readonly ForgottenVolume[];
  readonly values: readonly ForgottenValue[];
}

export const NO_ROUND: ForgettingRound = { number: 0, floor: 0, members: [], volumes: [], values: [] };

/**
 * Returns whether the ballot floor applies to the register while it is empty. A volume's other registers need none,
 * because they mean nothing without its record.
 */
export function hasFloor(key: string): boolean {
  return key.startsWith(NAME_PREFIX) || key.startsWith(RECORD_PREFIX) || key.startsWith(REPLICAS_PREFIX);
}

export function keysOfVolume({ volume, generation }: ForgottenVolume): readonly string[] {
  const keys = [RECORD_PREFIX + volume, ...KINDS.map((kind) => `retention/${kind}-${volume}`)];
  for (let moves = 0; moves <= generation; moves += 1) {
    const place = { members: [], generation: moves };
    keys.push(registerKey('manifest', volume, place), registerKey('retention', volume, place));
  }
  return keys;
}

export function volumeOfKey(key: string): VolumeId | null {
  return ((FIXED_KEY.exec(key) ?? MOVABLE_KEY.exec(key))?.[1] as VolumeId | undefined) ?? null;
}

/** Returns the register that the metadata nodes have until `key` is forgotten, or null if it never is. */
export function proofKeyOf(key: string): string | null {
  if (hasFloor(key) || FIXED_KEY.test(key)) return key;
  const volume = volumeOfKey(key);
  return volume === null ? null : RECORD_PREFIX + volume;
}

export function encodeRound({ number, floor, members, volumes, values }: ForgettingRound): Uint8Array {
  const volumeRows = volumes.map(({ volume, generation }) => [volume, generation]);
  const valueRows = values.map(({ key, acceptedBallot: ballot, acceptedVersion }) => [
    key,
    ballot.number,
    ballot.writerId,
    acceptedVersion,
  ]);
  return encodeEnvelope(FORMAT, [number, floor, members, volumeRows, valueRows], softCrc32);
}

/** Throws CORRUPT or WRONG_FORMAT. */
export function decodeRound(bytes: Uint8Array | null): ForgettingRound {
  if (bytes === null) return NO_ROUND;
  const fields = new FieldReader(FORMAT.what, openEnvelope(FORMAT, bytes, softCrc32));
  const round: ForgettingRound = {
    number: fields.int('number', 0),
    floor: fields.int('floor', 0),
    members: fields.list(
      'member',
      (id, what) => new FieldReader(what, [id]).string('id', MAX_TEXT_CHARS) as NodeId,
    ),
    volumes: fields.list('volume', readVolume),
    values: fields.list('value', readValue),
  };
  fields.end();
  return round;
}

function readVolume(element: unknown, what: string): ForgottenVolume {
  const fields = new FieldReader(what, element);
  const volume = fields.string('id', MAX_TEXT_CHARS) as VolumeId;
  const generation = fields.int('generation', 0);
  fields.end();
  fields.check(generation <= MAX_GENERATION, 'the generation is too high');
  return { volume, generation };
}

function readValue(element: unknown, what: string): ForgottenValue {
  const fields = new FieldReader(what, element);
  const value: ForgottenValue = {
    key: fields.string('key', MAX_TEXT_CHARS),
    acceptedBallot: { number: fields.int('ballot', 0), writerId: fields.string('writer id', MAX_TEXT_CHARS) },
    acceptedVersion: fields.int('version', 1),
  };
  fields.end();
  fields.check(hasFloor(value.key), 'the register cannot be forgotten');
  return value;
}

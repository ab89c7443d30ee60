/**
 * Every encoded value that Tidemark sends or stores is wrapped in this envelope:
 *
 *     +---------+-------------+------------------------+
 *     | version | crc32       | payload (MessagePack)  |
 *     | 1 byte  | 4 bytes, BE | …                      |
 *     +---------+-------------+------------------------+
 *
 * The checksum covers the payload and is seeded with the version and a type tag, so intact bytes of one type
 * are never mistaken for another. An unknown version is rejected (WRONG_FORMAT) before the checksum is
 * checked.
 */
import { TidemarkError } from './errors.ts';
import { packStrict, unpackStrict } from './strict-msgpack.ts';

export const ENVELOPE_BYTES = 5;

type Checksum = (bytes: Uint8Array, seed?: number) => number;

/** Describes a type of value. `tag` never changes; `version` increases when the layout changes. */
export interface Format {
  readonly what: string;
  readonly tag: number;
  readonly version: number;
}

export function encodeEnvelope(format: Format, payload: unknown, checksum: Checksum): Uint8Array {
  const out = packStrict(payload, ENVELOPE_BYTES);
  checksumInPlace(format, out, checksum);
  return out;
}

/** Writes the envelope header into `out`, which already holds the payload after ENVELOPE_BYTES. */
export function checksumInPlace(format: Format, out: Uint8Array, checksum: Checksum): void {
  const crc = checksum(out.subarray(ENVELOPE_BYTES), seedOf(format));
  out[0] = format.version;
  out[1] = crc >>> 24;
  out[2] = crc >>> 16;
  out[3] = crc >>> 8;
  out[4] = crc;
}

export function openEnvelope(format: Format, bytes: Uint8Array, checksum: Checksum): unknown {
  return unpackStrict(payloadOf(format, bytes, checksum));
}

/** Verifies the envelope's version and checksum, and returns a view of its MessagePack payload. */
export function payloadOf(format: Format, bytes: Uint8Array, checksum: Checksum): Uint8Array {
  if (bytes.length <= ENVELOPE_BYTES) {
    throw new TidemarkError('CORRUPT', `${format.what}: too short (${bytes.length} bytes)`);
  }
  // A store reads lost bytes as zeros.
  if (bytes[0] === 0 && statedChecksum(bytes) === 0)
    throw new TidemarkError('CORRUPT', `${format.what}: its bytes are lost`);
  if (bytes[0] !== format.version) {
    throw new TidemarkError('WRONG_FORMAT', `${format.what}: format version ${bytes[0]} is not supported`, {
      nextStep: `This build supports version ${format.version}; run the build that wrote the data.`,
    });
  }
  const stated = statedChecksum(bytes);
  const payload = bytes.subarray(ENVELOPE_BYTES);
  if (checksum(payload, seedOf(format)) !== stated) {
    throw new TidemarkError('CORRUPT', `${format.what}: checksum does not match`);
  }
  return payload;
}

/** Returns true if `payloadOf` would accept the bytes. It is for probing, where building an error would be costly. */
export function isEnvelopeOf(format: Format, bytes: Uint8Array, checksum: Checksum): boolean {
  if (bytes.length <= ENVELOPE_BYTES || bytes[0] !== format.version) return false;
  return checksum(bytes.subarray(ENVELOPE_BYTES), seedOf(format)) === statedChecksum(bytes);
}

function statedChecksum(bytes: Uint8Array): number {
  return (
    (((bytes[1] as number) << 24) |
      ((bytes[2] as number) << 16) |
      ((bytes[3] as number) << 8) |
      (bytes[4] as number)) >>>
    0
  );
}

function seedOf(format: Format): number {
  return (format.tag << 8) | format.version;
}

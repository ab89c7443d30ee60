/**
 * The hard state ("guard") is the small state that must never be lost: incarnation, promises, register
 * values, GC horizon, drops and watermarks. The newest value per key wins. It is stored in the ring's entries
 * and, so that ring space can be reused, as a checkpoint in two files (hard-state-checkpoints.ts).
 *
 * A checkpoint writes generation g+1 to `guard-a`, syncs it, and then does the same for `guard-b`. It takes
 * effect and releases ring space only after both. Two files suffice, because one of these always holds:
 *   - Both files hold generation g. Every key is stored twice, so a damaged record is read from the other.
 *   - One file holds g+1 and the other g. Ring space was released only up to g, so g and the ring together
 *     are a second full copy.
 * Each file is replaced by a rename, so neither is ever half-written.
 *
 * File format 1, little-endian: "TMG1", u16 format, u16 0, u64 generation, u64 through (sequence of the last
 * entry included), u64 storeFlushed, u32 number of records, u32 CRC-32 of the header; then per record u16 key
 * length, u32 value length, u32 CRC-32 of lengths and key, u32 CRC-32 of lengths, key and value, key, value.
 * A damaged value loses only its own key. Format 2 has the same layout, and a record PARTS_KEY, which names the
 * files that hold the rest of the state (hard-state-parts.ts).
 */
import type { Crc32 } from '../../src/base/crc32.ts';
import { TidemarkError } from '../../src/base/errors.ts';

const MAGIC = 0x3147_4d54;
const WHOLE_FORMAT = 1;
const PARTS_FORMAT = 2;
export const PARTS_KEY = 'journal/parts';
const HEADER_BYTES = 40;
const RECORD_HEADER_BYTES = 14;

export interface HardStateGeneration {
  readonly generation: number;
  /** The sequence of the last journal entry that the values include. */
  readonly through: number;
  readonly storeFlushed: number;
  readonly values: ReadonlyMap<string, Uint8Array>;
}

export interface HardStateFile extends HardStateGeneration {
  /** Keys whose value was damaged. */
  readonly damagedKeys: readonly string[];
  /** The number of records lost along with their keys, because a record header was damaged. */
  readonly lostRecords: number;
}

export function encodeHardState(hardState: HardStateGeneration, crc32: Crc32): Uint8Array {
  const encoder = new TextEncoder();
  const records = [...hardState.values].map(([key, value]) => ({ key: encoder.encode(key), value }));
  const sizeBytes = records.reduce(
    (sum, { key, value }) => sum + RECORD_HEADER_BYTES + key.length + value.length,
    HEADER_BYTES,
  );
  const bytes = new Uint8Array(sizeBytes);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, MAGIC, true);
  view.setUint16(4, hardState.values.has(PARTS_KEY) ? PARTS_FORMAT : WHOLE_FORMAT, true);
  view.setBigUint64(8, BigInt(hardState.generation), true);
  view.setBigUint64(16, BigInt(hardState.through), true);
  view.setBigUint64(24, BigInt(hardState.storeFlushed), true);
  view.setUint32(32, records.length, true);
  view.setUint32(36, crc32(bytes.subarray(0, 36)), true);
  let at = HEADER_BYTES;
  for (const { key, value } of records) {
    view.setUint16(at, key.length, true);
    view.setUint32(at + 2, value.length, true);
    const head = crc32(key, crc32(bytes.subarray(at, at + 6)));
    view.setUint32(at + 6, head, true);
    view.setUint32(at + 10, crc32(value, head), true);
    bytes.set(key, at + RECORD_HEADER_BYTES);
    bytes.set(value, at + RECORD_HEADER_BYTES + key.length);
    at += RECORD_HEADER_BYTES + key.length + value.length;
  }
  return bytes;
}

/**
 * Decodes a hard-state file. Returns null if its header is damaged, which makes the whole file unusable.
 * Throws WRONG_FORMAT for an intact file of a newer format.
 */
export function decodeHardState(bytes: Uint8Array, crc32: Crc32): HardStateFile | null {
  if (bytes.length < HEADER_BYTES) return null;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (view.getUint32(0, true) !== MAGIC || view.getUint32(36, true) !== crc32(bytes.subarray(0, 36)))
    return null;
  const format = view.getUint16(4, true);
  if (format !== WHOLE_FORMAT && format !== PARTS_FORMAT) {
    throw new TidemarkError(
      'WRONG_FORMAT',
      `the hard state has format ${format}; this build supports formats up to ${PARTS_FORMAT}`,
      {
        nextStep: 'Start this storage node with the build that wrote its data directory, or a newer one.',
      },
    );
  }
  const count = view.getUint32(32, true);
  const values = new Map<string, Uint8Array>();
  const damagedKeys: string[] = [];
  const decoder = new TextDecoder();
  let at = HEADER_BYTES;
  let read = 0;
  for (; read < count && at + RECORD_HEADER_BYTES <= bytes.length; read++) {
    const keyAt = at + RECORD_HEADER_BYTES;
    const valueAt = keyAt + view.getUint16(at, true);
    const end = valueAt + view.getUint32(at + 2, true);
    const head = crc32(bytes.subarray(keyAt, valueAt), crc32(bytes.subarray(at, at + 6)));
    if (valueAt > bytes.length || head !== view.getUint32(at + 6, true)) break;
    const key = decoder.decode(bytes.subarray(keyAt, valueAt));
    if (end <= bytes.length && crc32(bytes.subarray(valueAt, end), head) === view.getUint32(at + 10, true)) {
      values.set(key, bytes.slice(valueAt, end));
    } else {
      damagedKeys.push(key);
    }
    at = end;
  }
  return {
    generation: Number(view.getBigUint64(8, true)),
    through: Number(view.getBigUint64(16, true)),
    storeFlushed: Number(view.getBigUint64(24, true)),
    values,
    damagedKeys,
    lostRecords: count - read,
  };
}

export function isWhole(file: HardStateFile): boolean {
  return file.damagedKeys.length === 0 && file.lostRecords === 0;
}

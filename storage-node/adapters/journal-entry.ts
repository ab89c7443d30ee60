/**
 * The layout of one journal entry, format 1. All numbers are little-endian.
 *
 *      0  u32  magic "TMJ1"
 *      4  u16  format
 *      6  u16  0
 *      8  u64  sequence number: 1 for the first entry ever, then consecutive
 *     16  u64  offset of this entry in the ring (an entry found elsewhere is invalid)
 *     24  u64  greatest sequence known to be synced when this entry was written
 *     32  u64  greatest sequence whose `home` operations are in the store's tables
 *     40  u32  length of the payload
 *     44  u32  checksum of the previous entry (the chain), or 0 if there was none
 *     48  u32  0
 *     52  u32  CRC-32 of the header (with this field as 0) and the payload
 *     56       payload: msgpack of [[kind, key, value | nil], …], kind 0 home, 1 guard
 *
 * Zeros pad the payload to the next sector.
 */
import { Packr, RESET_BUFFER_MODE, Unpackr } from 'msgpackr';
import { assert } from '../../src/base/assert.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { Crc32 } from '../../src/base/crc32.ts';
import type { DurableOp } from '../core/api/effects.ts';
import { SECTOR_BYTES } from './journal-disk.ts';

export const ENTRY_HEADER_BYTES = 56;
const MAGIC = 0x314a_4d54;
const ENTRY_FORMAT = 1;
const CHECKSUM_AT = 52;

export interface EntryHeader {
  readonly sequence: number;
  readonly offset: number;
  readonly knownSynced: number;
  readonly storeFlushed: number;
  readonly payloadBytes: number;
  readonly previousChecksum: number;
  readonly checksum: number;
}

const packr = new Packr({ useRecords: false });
const unpackr = new Unpackr({ useRecords: false });

/** Encodes a payload. The result is msgpackr's own buffer and is valid only until it next packs a value. */
export function encodeOps(ops: readonly DurableOp[]): Uint8Array {
  if (ops.length === 0) return new Uint8Array(0);
  return packr.pack(
    ops.map((op) => [op.kind === 'home' ? 0 : 1, op.key, op.value]),
    RESET_BUFFER_MODE,
  );
}

/** Decodes a payload, or throws CORRUPT. The checksum passed, so the cause is a foreign format or a bug. */
export function decodeOps(payload: Uint8Array): readonly DurableOp[] {
  if (payload.length === 0) return [];
  let packed: unknown;
  try {
    packed = unpackr.unpack(payload);
  } catch (cause) {
    throw new TidemarkError('CORRUPT', 'a journal entry with an intact checksum is not valid MessagePack', {
      cause,
    });
  }
  if (!Array.isArray(packed)) throw malformed();
  return packed.map(decodeOp);
}

function decodeOp(packed: unknown): DurableOp {
  if (!Array.isArray(packed) || packed.length !== 3) throw malformed();
  const [kind, key, value] = packed as readonly unknown[];
  if (value !== null && !(value instanceof Uint8Array)) throw malformed();
  if (kind === 0 && key instanceof Uint8Array) return { kind: 'home', key, value };
  if (kind === 1 && typeof key === 'string') return { kind: 'guard', key, value };
  throw malformed();
}

export function entrySectors(payloadBytes: number): number {
  return Math.ceil((ENTRY_HEADER_BYTES + payloadBytes) / SECTOR_BYTES);
}

/** Writes payload and padding into `target`, which has exactly the entry's sectors. */
export function putPayload(payload: Uint8Array, target: Uint8Array): void {
  assert(
    target.length === entrySectors(payload.length) * SECTOR_BYTES,
    'the target must have the size of the entry’s sectors',
  );
  target.set(payload, ENTRY_HEADER_BYTES);
  target.fill(0, ENTRY_HEADER_BYTES + payload.length);
}

/** Writes the header of an entry whose payload is already in `target`, and returns its checksum. */
export function putHeader(header: Omit<EntryHeader, 'checksum'>, target: Uint8Array, crc32: Crc32): number {
  const usedBytes = ENTRY_HEADER_BYTES + header.payloadBytes;
  const view = new DataView(target.buffer, target.byteOffset, target.length);
  view.setUint32(0, MAGIC, true);
  view.setUint16(4, ENTRY_FORMAT, true);
  view.setUint16(6, 0, true);
  setNumber(view, 8, header.sequence);
  setNumber(view, 16, header.offset);
  setNumber(view, 24, header.knownSynced);
  setNumber(view, 32, header.storeFlushed);
  view.setUint32(40, header.payloadBytes, true);
  view.setUint32(44, header.previousChecksum, true);
  view.setUint32(48, 0, true);
  view.setUint32(CHECKSUM_AT, 0, true);
  const checksum = crc32(target.subarray(0, usedBytes));
  view.setUint32(CHECKSUM_AT, checksum, true);
  return checksum;
}

/** Quickly checks whether a header may begin at `at`. */
export function mayBeginEntry(view: DataView, at: number): boolean {
  return view.getUint32(at, true) === MAGIC;
}

/**
 * Parses the header at the start of `sector`, or returns null if it is not plausible for `offset`. Only
 * `entryIsIntact` can confirm it.
 */
export function readHeader(sector: Uint8Array, offset: number, ringBytes: number): EntryHeader | null {
  const view = new DataView(sector.buffer, sector.byteOffset, sector.length);
  if (view.getUint32(0, true) !== MAGIC) return null;
  const header: EntryHeader = {
    sequence: getNumber(view, 8),
    offset: getNumber(view, 16),
    knownSynced: getNumber(view, 24),
    storeFlushed: getNumber(view, 32),
    payloadBytes: view.getUint32(40, true),
    previousChecksum: view.getUint32(44, true),
    checksum: view.getUint32(CHECKSUM_AT, true),
  };
  if (header.offset !== offset) return null;
  if (offset + entrySectors(header.payloadBytes) * SECTOR_BYTES > ringBytes) return null;
  return header;
}

/**
 * Verifies the checksum of `entry`, which is the header and payload without padding. Throws WRONG_FORMAT for
 * an intact entry of an unknown format.
 */
export function entryIsIntact(entry: Uint8Array, header: EntryHeader, crc32: Crc32): boolean {
  const zero = new Uint8Array(4);
  let checksum = crc32(entry.subarray(0, CHECKSUM_AT));
  checksum = crc32(zero, checksum);
  checksum = crc32(entry.subarray(CHECKSUM_AT + 4), checksum);
  if (checksum !== header.checksum) return false;
  const format = new DataView(entry.buffer, entry.byteOffset, entry.length).getUint16(4, true);
  if (format !== ENTRY_FORMAT) {
    throw new TidemarkError(
      'WRONG_FORMAT',
      `the journal has entries of format ${format}; this build supports ${ENTRY_FORMAT}`,
      {
        nextStep: 'Start this storage node with the build that wrote its data directory, or a newer one.',
      },
    );
  }
  return true;
}

function setNumber(view: DataView, at: number, value: number): void {
  view.setBigUint64(at, BigInt(value), true);
}

/** Only garbage yields numbers above 2^53, and it fails the later checks. */
function getNumber(view: DataView, at: number): number {
  return Number(view.getBigUint64(at, true));
}

function malformed(): TidemarkError {
  return new TidemarkError(
    'CORRUPT',
    'a journal entry with an intact checksum does not contain a list of operations',
  );
}

/**
 * Encodes redo records for the network and for storage. A boxcar is one flat MessagePack array, written by
 * msgpackr, inside an envelope with a version and a CRC-32 (base/envelope.ts):
 *
 *     volume, pg, epoch number, writer id, prev LSN of the first record,
 *     then for each record:  step, page, flags, time, body, checksum
 *
 * `step` is the record's LSN minus its backlink. Within a boxcar each record links to the one before it, so
 * backlinks take no space. In `flags`, 1 marks an image and 2 a CPL. `time` is the commit time in
 * microseconds on a CPL, and 0 otherwise.
 *
 * Invariants
 * 1. A record's checksum covers its LSN, backlink, page, flags, time and body, and is seeded with the volume,
 *    PG and birth epoch. It fails if the record is moved to another page, LSN, chain, PG, volume or epoch.
 *    The writer computes it once, and every receiver verifies it.
 * 2. unpackBoxcar and decodeBoxcar return only what encodeBoxcar was given. They check the envelope, the type
 *    and size of every field, backlinks, delta bodies and all record checksums. They throw only TidemarkError
 *    CORRUPT or WRONG_FORMAT.
 * 3. Decoded bodies are views of the input. A caller that reuses the input buffer must copy them first.
 */
import { assert } from '../base/assert.ts';
import { TidemarkError } from '../base/errors.ts';
import { ENVELOPE_BYTES, type Format, payloadOf, encodeEnvelope } from '../base/envelope.ts';
import { MAX_MESSAGE_BYTES } from '../base/limits.ts';
import { MsgpackReader } from '../base/msgpack-reader.ts';
import type { Crc32 } from '../base/crc32.ts';
import type { Epoch } from './epoch.ts';
import { NO_LSN, type Lsn, type PageNumber, type PgIndex, type VolumeId } from './lsn.ts';
import { FLAG_CPL, FLAG_IMAGE, PackedRecords } from './packed-records.ts';
import { checkBody } from './page-diff.ts';
import type { Boxcar, RedoRecord } from './record.ts';

const BOXCAR_FORMAT: Format = { what: 'boxcar', tag: 0x01, version: 1 };

const KNOWN_FLAGS = FLAG_IMAGE | FLAG_CPL;

/** The number of fields in the flat array before the first record, and per record. */
const HEADER_FIELDS = 5;
const RECORD_FIELDS = 6;

/** The maximum length of a volume id or writer id. */
export const MAX_ID_CHARS = 64;
/**
 * The maximum size of an encoded boxcar without its records: envelope, array header, volume, PG, epoch,
 * writer id and first backlink.
 */
export const boxcarOverheadBytes = ENVELOPE_BYTES + 5 + (2 + MAX_ID_CHARS) + 5 + 9 + (2 + MAX_ID_CHARS) + 9;
/**
 * The maximum size of an encoded record without its body: step, page, flags, time, body header and checksum.
 * The typical size is about 17 bytes.
 */
const recordOverheadBytes = 9 + 5 + 1 + 9 + 3 + 5;

/**
 * Returns an upper bound on a record's encoded size. Senders use it to fill boxcars up to MAX_BOXCAR_BYTES
 * (limits.ts).
 */
export function recordSizeBytes(record: { readonly body: Uint8Array }): number {
  return recordOverheadBytes + record.body.length;
}

/** Returns the sum of `recordSizeBytes` over all records. */
export function recordsSizeBytes(records: PackedRecords): number {
  return records.length * recordOverheadBytes + records.bodyBytes;
}

/**
 * Returns the seed that binds record checksums to their volume, PG and birth epoch. Callers compute it once
 * per chain and epoch.
 */
export function recordContext(volume: VolumeId, pg: PgIndex, birthEpoch: Epoch, crc32: Crc32): number {
  return crc32(textEncoder.encode(`${volume}\n${pg}\n${birthEpoch.number}\n${birthEpoch.writerId}`));
}

/** Returns the record with its checksum. `context` is the recordContext of its volume, PG and epoch. */
export function checksumRecord(
  fields: Omit<RedoRecord, 'checksum'>,
  context: number,
  crc32: Crc32,
): RedoRecord {
  const { lsn, prevLsn, page, kind, isCpl, commitTimeMicros, body } = fields;
  assert(lsn > prevLsn, `record ${lsn} links back to ${prevLsn}`);
  const checksum = recordChecksum(fields, context, crc32);
  return { page, kind, body, lsn, prevLsn, isCpl, commitTimeMicros, checksum };
}

export function encodeBoxcar(boxcar: Boxcar, crc32: Crc32): Uint8Array {
  const { volume, pg, birthEpoch, records } = boxcar;
  const first = records[0];
  assert(first !== undefined, 'a boxcar must have at least one record');
  const fields: unknown[] = [volume, pg, birthEpoch.number, birthEpoch.writerId, first.prevLsn];
  let prevLsn: Lsn = first.prevLsn;
  for (const record of records) {
    assert(
      record.prevLsn === prevLsn && record.lsn > prevLsn,
      `boxcar breaks the chain at ${record.lsn}: backlink ${record.prevLsn}, expected ${prevLsn}`,
    );
    fields.push(
      record.lsn - prevLsn,
      record.page,
      flagsOf(record),
      record.commitTimeMicros,
      record.body,
      record.checksum,
    );
    prevLsn = record.lsn;
  }
  return encodeEnvelope(BOXCAR_FORMAT, fields, crc32);
}

export function decodeBoxcar(bytes: Uint8Array, crc32: Crc32): Boxcar {
  const { volume, pg, birthEpoch, records } = unpackBoxcar(bytes, crc32);
  return { volume, pg, birthEpoch, records: [...records] };
}

/** A boxcar whose records stay in their encoded form. */
export interface PackedBoxcar extends Omit<Boxcar, 'records'> {
  readonly records: PackedRecords;
}

export function unpackBoxcar(bytes: Uint8Array, crc32: Crc32): PackedBoxcar {
  if (bytes.length > MAX_MESSAGE_BYTES) throw corrupt(`${bytes.length} bytes exceeds the message size limit`);
  const { buffer, byteOffset, byteLength } = payloadOf(BOXCAR_FORMAT, bytes, crc32);
  // Use a plain Uint8Array even if the input is a Buffer, so that the bodies are plain too.
  const payload = new Uint8Array(buffer, byteOffset, byteLength);
  const reader = new MsgpackReader(payload);
  const fieldCount = reader.arrayLength();
  const recordCount = (fieldCount - HEADER_FIELDS) / RECORD_FIELDS;
  if (!Number.isInteger(recordCount) || recordCount < 1) throw corrupt(`${fieldCount} fields`);

  const volume = checkedId(reader.text(), 'volume') as VolumeId;
  const pg = checkedInt(reader.number(), 0, 0xffff_ffff, 'pg') as PgIndex;
  const number = checkedInt(reader.number(), 1, Number.MAX_SAFE_INTEGER, 'epoch number');
  const birthEpoch: Epoch = { number, writerId: checkedId(reader.text(), 'writer id') };
  const firstPrevLsn = checkedInt(reader.number(), NO_LSN, Number.MAX_SAFE_INTEGER, 'first backlink') as Lsn;
  const context = recordContext(volume, pg, birthEpoch, crc32);

  const records = PackedRecords.of(payload, recordCount, firstPrevLsn);
  let prevLsn = firstPrevLsn;
  for (let index = 0; index < recordCount; index += 1) {
    const lsn = (prevLsn +
      checkedInt(reader.number(), 1, Number.MAX_SAFE_INTEGER - prevLsn, 'LSN step')) as Lsn;
    const page = checkedInt(reader.number(), 1, 0xffff_fffe, 'page') as PageNumber;
    const flags = checkedInt(reader.number(), 0, KNOWN_FLAGS, 'flags');
    const latest = (flags & FLAG_CPL) !== 0 ? Number.MAX_SAFE_INTEGER : 0;
    const commitTimeMicros = checkedInt(reader.number(), 0, latest, 'commit time');
    reader.byteString();
    const { start, end } = reader;
    checkBody((flags & FLAG_IMAGE) !== 0 ? 'image' : 'delta', payload, start, end);
    const checksum = checkedInt(reader.number(), 0, 0xffff_ffff, 'checksum');
    const found = checksumOf(
      lsn,
      prevLsn,
      page,
      flags,
      commitTimeMicros,
      payload,
      start,
      end,
      context,
      crc32,
    );
    if (found !== checksum) throw corrupt(`checksum of record ${lsn} does not match`);
    records.put(index, lsn, page, flags, commitTimeMicros, checksum, start, end);
    prevLsn = lsn;
  }
  if (!reader.isAtEnd) throw corrupt('trailing bytes after the last record');
  return { volume, pg, birthEpoch, records };
}

/** Counts a boxcar's records and commits without verifying it. Returns null if it is malformed. */
export function countRecords(
  bytes: Uint8Array,
): { readonly length: number; readonly commitCount: number } | null {
  const reader = new MsgpackReader(bytes.subarray(ENVELOPE_BYTES));
  try {
    const length = (reader.arrayLength() - HEADER_FIELDS) / RECORD_FIELDS;
    reader.skipText();
    skipNumbers(reader, 2);
    reader.skipText();
    skipNumbers(reader, 1);
    let commitCount = 0;
    for (let index = 0; index < length; index += 1) {
      skipNumbers(reader, 2);
      if ((reader.number() & FLAG_CPL) !== 0) commitCount += 1;
      skipNumbers(reader, 1);
      reader.byteString();
      skipNumbers(reader, 1);
    }
    return { length, commitCount };
  } catch (error) {
    if (error instanceof TidemarkError) return null;
    throw error;
  }
}

function skipNumbers(reader: MsgpackReader, count: number): void {
  for (let i = 0; i < count; i += 1) reader.number();
}

function flagsOf(record: Pick<RedoRecord, 'kind' | 'isCpl'>): number {
  return (record.kind === 'image' ? FLAG_IMAGE : 0) | (record.isCpl ? FLAG_CPL : 0);
}

/**
 * A record's checksum covers lsn, prevLsn and time as float64, page as uint32 and flags as one byte, all
 * big-endian, followed by the body. A small body is copied behind this header and checksummed in one call,
 * because a second call costs more than the copy.
 */
const CHECKED_HEADER_BYTES = 8 + 8 + 8 + 4 + 1;
const ONE_CALL_BODY_BYTES = 512;
const checkedBytes = new Uint8Array(CHECKED_HEADER_BYTES + ONE_CALL_BODY_BYTES);
const checkedView = new DataView(checkedBytes.buffer);
/** Cached prefixes of `checkedBytes`, by length. A new view per record would cost as much as the checksum. */
const beginnings: Uint8Array[] = [];
const textEncoder = new TextEncoder();

function recordChecksum(record: Omit<RedoRecord, 'checksum'>, context: number, crc32: Crc32): number {
  const { lsn, prevLsn, page, commitTimeMicros, body } = record;
  const flags = flagsOf(record);
  return checksumOf(lsn, prevLsn, page, flags, commitTimeMicros, body, 0, body.length, context, crc32);
}

/** Returns the checksum of the record whose body is `bytes` from `start` to `end`. */
function checksumOf(
  lsn: Lsn,
  prevLsn: Lsn,
  page: PageNumber,
  flags: number,
  commitTimeMicros: number,
  bytes: Uint8Array,
  start: number,
  end: number,
  context: number,
  crc32: Crc32,
): number {
  checkedView.setFloat64(0, lsn);
  checkedView.setFloat64(8, prevLsn);
  checkedView.setFloat64(16, commitTimeMicros);
  checkedView.setUint32(24, page);
  checkedBytes[28] = flags;
  const bodyBytes = end - start;
  if (bodyBytes > ONE_CALL_BODY_BYTES)
    return crc32(bytes.subarray(start, end), crc32(beginning(CHECKED_HEADER_BYTES), context));
  for (let i = 0; i < bodyBytes; i += 1) checkedBytes[CHECKED_HEADER_BYTES + i] = bytes[start + i] as number;
  return crc32(beginning(CHECKED_HEADER_BYTES + bodyBytes), context);
}

function beginning(length: number): Uint8Array {
  let view = beginnings[length];
  if (view === undefined) {
    view = checkedBytes.subarray(0, length);
    beginnings[length] = view;
  }
  return view;
}

function checkedInt(value: number, min: number, max: number, what: string): number {
  if (!Number.isSafeInteger(value) || value < min || value > max) {
    throw corrupt(`${what} is not an integer from ${min} to ${max}`);
  }
  return value;
}

function checkedId(value: string, what: string): string {
  if (value.length === 0 || value.length > MAX_ID_CHARS) {
    throw corrupt(`${what} is not a string of 1 to ${MAX_ID_CHARS} characters`);
  }
  return value;
}

function corrupt(what: string): TidemarkError {
  return new TidemarkError('CORRUPT', `malformed boxcar: ${what}`);
}

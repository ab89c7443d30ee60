/**
 * Codecs for store values, which use the envelope of src/base/envelope.ts, and for hard-state values. A store
 * value's checksum is seeded with its key, so an intact value fails the check if it turns up under another
 * page, LSN or volume. Chunks, manifests and retention values have their own codecs (src/log, src/register).
 */

import type { Crc32 } from '../../../src/base/crc32.ts';
import {
  checksumInPlace,
  ENVELOPE_BYTES,
  encodeEnvelope,
  type Format,
  openEnvelope,
  payloadOf,
} from '../../../src/base/envelope.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { MsgpackReader } from '../../../src/base/msgpack-reader.ts';
import { packStrict, unpackStrict } from '../../../src/base/strict-msgpack.ts';
import { type Snappy, softSnappy } from '../../../src/base/snappy.ts';
import type { Epoch } from '../../../src/log/epoch.ts';
import { type Lsn, NO_LSN, type PageNumber } from '../../../src/log/lsn.ts';
import { ImageCodec, isPacked } from '../../../src/log/packed-images.ts';
import type { RowBlock } from '../../../src/log/page-rows.ts';
import type { PageCursor } from '../../../src/messages/pages.ts';
import { getLsn } from './key-bytes.ts';
import { PAGE_VERSION_BYTES } from './keys.ts';
import { decodeRecordEntry, encodeRecordEntry, isRecordEntry } from './rows.ts';

const BUNDLE_FORMAT: Format = { what: 'page bundle', tag: 0x41, version: 1 };
const IMAGE_FORMAT: Format = { what: 'page image', tag: 0x42, version: 1 };
/** An all-zero image, stored without its bytes. */
const ZERO_IMAGE_FORMAT: Format = { ...IMAGE_FORMAT, version: 2 };
const PROGRESS_FORMAT: Format = { what: 'segment progress', tag: 0x43, version: 1 };
const ROUND_FORMAT: Format = { what: 'coalescing round', tag: 0x44, version: 1 };
const COMMITS_FORMAT: Format = { what: 'commit index entry', tag: 0x45, version: 1 };
const CHANGES_FORMAT: Format = { what: 'change index entry', tag: 0x47, version: 1 };
const HYDRATION_FORMAT: Format = { what: 'hydration', tag: 0x46, version: 1 };

const IMAGE_FIELDS = 4;
/** MessagePack's mark for bytes whose length takes 16 bits. */
const BIN_16 = 0xc5;
const IMAGES_PER_BUFFER = 16;
const IS_RECORD = 1;
const IS_KEPT = 2;

export function isPermanent({ isRecord, isKept }: Pick<PageImage, 'isRecord' | 'isKept'>): boolean {
  return isRecord || isKept;
}

/** Consecutive delta records of one page that were coalesced together, oldest first. */
export interface Bundle {
  /** The LSN of the page's preceding record, over all runs in LSN order, or NO_LSN if there is none. */
  readonly prevLsn: Lsn;
  readonly records: readonly { readonly lsn: Lsn; readonly body: Uint8Array }[];
}

/** The whole page as it was after its record at the key's LSN. */
interface PageImage {
  /** True for an image record, false for a materialized image. If true, `prevLsn` is as in `Bundle`. */
  readonly isRecord: boolean;
  /** True if thinning must keep this image, because enough deltas separate it from the last kept one. */
  readonly isKept: boolean;
  readonly prevLsn: Lsn;
  /** Delta bytes since the last kept image or image record, up to this image. It is 0 if this is one. */
  readonly sinceKeptBytes: number;
  /** An image record may be packed. */
  readonly data: Uint8Array;
}

export interface Progress {
  readonly vdl: Lsn;
  readonly tail: Lsn;
  /** History below the GC horizon has been collected up to this LSN. */
  readonly collected: Lsn;
  readonly storedBytes: number;
  /** The approximate size of the stored page entries. */
  readonly pageBytes: number;
  /** The store has no entries for pages above this one. */
  readonly highestPage: number;
  /** The LSN at which the oldest remembered coalescing round began. An intact chain of rounds starts here. */
  readonly roundsFrom: Lsn;
  /** The highest LSN that any round reached. If that round's mark is lost, this identifies its leftovers. */
  readonly roundsThrough: Lsn;
}

/** The stored mark of a coalescing round. Its key holds the LSN at which the round ended. */
export interface RoundMark {
  /** The LSN at which the round began, which is the end of the previous round. */
  readonly fromLsn: Lsn;
  /** The approximate size of the round's records. */
  readonly logBytes: number;
}

/** The commit time of the MTR that ends at `lsn`, as stamped by its writer. */
export interface Commit {
  readonly lsn: Lsn;
  readonly commitTimeMicros: number;
}

/** The first and last LSN of one page's records in a round. */
export interface PageSpan {
  readonly page: PageNumber;
  readonly firstLsn: Lsn;
  readonly lastLsn: Lsn;
}

/** The pages that one coalescing round changed. Its key holds the LSN at which the round ended. */
export interface RoundChanges {
  /** The LSN at which the round began, which is the end of the previous round. */
  readonly fromLsn: Lsn;
  /** The changed pages in ascending order. */
  readonly spans: readonly PageSpan[];
}

/** The progress of a hydration. It is written in one batch with the copied pages, so it is never ahead. */
export interface HydrationProgress {
  /** Identifies the hydration, so that the progress of a finished one is not applied to the next. */
  readonly id: string;
  /** The LSN as of which pages are copied. */
  readonly throughLsn: Lsn;
  /** The position up to which everything is copied, or null if nothing is copied yet. */
  readonly cursor: PageCursor | null;
  readonly highestPage: number;
  readonly copiedBytes: number;
  /** True once all pages are copied. The log then continues from `throughLsn`. */
  readonly isCopied: boolean;
}

export class ValueCodec {
  readonly images: ImageCodec;
  #shared = new ArrayBuffer(0);
  #usedBytes = 0;
  readonly #crc32: Crc32;

  constructor(crc32: Crc32, snappy: Snappy = softSnappy) {
    this.images = new ImageCodec(snappy);
    this.#crc32 = crc32;
  }

  encodeBundle(key: Uint8Array, bundle: Bundle): Uint8Array {
    const fields: unknown[] = [bundle.prevLsn];
    let before = 0;
    for (const { lsn, body } of bundle.records) {
      fields.push(lsn - before, body);
      before = lsn;
    }
    return encodeEnvelope(BUNDLE_FORMAT, fields, this.#boundTo(key));
  }

  decodeBundle(key: Uint8Array, value: Uint8Array): Bundle {
    if (isRecordEntry(value)) {
      const { prevLsn, body } = decodeRecordEntry(key, value, this.#crc32);
      return { prevLsn, records: [{ lsn: getLsn(key, key.length - PAGE_VERSION_BYTES), body }] };
    }
    const fields = arrayField(openEnvelope(BUNDLE_FORMAT, value, this.#boundTo(key)), BUNDLE_FORMAT);
    if (fields.length < 3 || fields.length % 2 !== 1) throw malformed(BUNDLE_FORMAT);
    const records: { lsn: Lsn; body: Uint8Array }[] = [];
    let before = 0;
    for (let at = 1; at < fields.length; at += 2) {
      const lsn = (before + numberField(fields[at], BUNDLE_FORMAT)) as Lsn;
      if (lsn <= before) throw malformed(BUNDLE_FORMAT);
      records.push({ lsn, body: bytesField(fields[at + 1], BUNDLE_FORMAT) });
      before = lsn;
    }
    return { prevLsn: numberField(fields[0], BUNDLE_FORMAT) as Lsn, records };
  }

  encodeImage(key: Uint8Array, image: PageImage): Uint8Array {
    if (isPacked(image.data)) return encodeRecordEntry(key, image.prevLsn, image.data, this.#crc32);
    const flags = (image.isRecord ? IS_RECORD : 0) | (image.isKept ? IS_KEPT : 0);
    // The page is left out of the packing, and copied once, behind a header for its length.
    const head = packStrict([flags, image.prevLsn, image.sinceKeptBytes, 0], ENVELOPE_BYTES);
    const { data } = image;
    const dataAt = head.length + 2;
    const value = this.#allocate(dataAt + data.length);
    value.set(head);
    value.set([BIN_16, data.length >>> 8, data.length & 0xff], head.length - 1);
    value.set(data, dataAt);
    checksumInPlace(IMAGE_FORMAT, value, this.#boundTo(key));
    return value;
  }

  /** Images share buffers, because V8 and malloc take longer for a buffer than the rest of the encoding does. */
  #allocate(sizeBytes: number): Uint8Array {
    if (this.#usedBytes + sizeBytes > this.#shared.byteLength) {
      this.#shared = new ArrayBuffer(IMAGES_PER_BUFFER * sizeBytes);
      this.#usedBytes = 0;
    }
    this.#usedBytes += sizeBytes;
    return new Uint8Array(this.#shared, this.#usedBytes - sizeBytes, sizeBytes);
  }

  /** Encodes an image record of an all-zero page. */
  encodeZeroImage(key: Uint8Array, prevLsn: Lsn): Uint8Array {
    return encodeEnvelope(ZERO_IMAGE_FORMAT, [prevLsn], this.#boundTo(key));
  }

  /** Returns the body of a block's row. `seed` is that of its segment. Throws CORRUPT. */
  decodeRow({ rows, bytes }: RowBlock, index: number, seed: number): Uint8Array {
    if (rows.isIntactAt(index, bytes, seed, this.#crc32)) return rows.bodyAt(index, bytes);
    throw new TidemarkError('CORRUPT', 'page record: checksum does not match');
  }

  decodeImage(key: Uint8Array, value: Uint8Array): PageImage {
    if (isRecordEntry(value)) {
      const { prevLsn, body } = decodeRecordEntry(key, value, this.#crc32);
      if (body.length !== PAGE_SIZE_BYTES && !isPacked(body)) throw malformed(IMAGE_FORMAT);
      return { isRecord: true, isKept: true, prevLsn, sinceKeptBytes: 0, data: body };
    }
    if (value[0] === ZERO_IMAGE_FORMAT.version) {
      const [prev] = arrayField(openEnvelope(ZERO_IMAGE_FORMAT, value, this.#boundTo(key)), IMAGE_FORMAT);
      const prevLsn = numberField(prev, IMAGE_FORMAT) as Lsn;
      return {
        isRecord: true,
        isKept: true,
        prevLsn,
        sinceKeptBytes: 0,
        data: new Uint8Array(PAGE_SIZE_BYTES),
      };
    }
    // A scan decodes an image for every page, and the reader takes a fraction of msgpackr's time.
    const payload = payloadOf(IMAGE_FORMAT, value, this.#boundTo(key));
    const reader = new MsgpackReader(payload);
    if (reader.arrayLength() !== IMAGE_FIELDS) throw malformed(IMAGE_FORMAT);
    const flags = numberField(reader.number(), IMAGE_FORMAT);
    const prevLsn = numberField(reader.number(), IMAGE_FORMAT) as Lsn;
    const sinceKeptBytes = numberField(reader.number(), IMAGE_FORMAT);
    reader.byteString();
    if (!reader.isAtEnd || reader.end - reader.start !== PAGE_SIZE_BYTES) throw malformed(IMAGE_FORMAT);
    return {
      isRecord: (flags & IS_RECORD) !== 0,
      isKept: (flags & IS_KEPT) !== 0,
      prevLsn,
      sinceKeptBytes,
      data: new Uint8Array(payload.buffer, payload.byteOffset + reader.start, PAGE_SIZE_BYTES),
    };
  }

  encodeProgress(key: Uint8Array, progress: Progress): Uint8Array {
    const { vdl, tail, collected, storedBytes, highestPage, roundsFrom, pageBytes, roundsThrough } = progress;
    const fields = [vdl, tail, collected, storedBytes, highestPage, roundsFrom, pageBytes, roundsThrough];
    return encodeEnvelope(PROGRESS_FORMAT, fields, this.#boundTo(key));
  }

  decodeProgress(key: Uint8Array, value: Uint8Array): Progress {
    const fields = arrayField(openEnvelope(PROGRESS_FORMAT, value, this.#boundTo(key)), PROGRESS_FORMAT);
    const at = (index: number) => numberField(fields[index], PROGRESS_FORMAT);
    return {
      vdl: at(0) as Lsn,
      tail: at(1) as Lsn,
      collected: at(2) as Lsn,
      storedBytes: at(3),
      highestPage: at(4),
      roundsFrom: at(5) as Lsn,
      pageBytes: at(6),
      roundsThrough: at(7) as Lsn,
    };
  }

  encodeRound(key: Uint8Array, { fromLsn, logBytes }: RoundMark): Uint8Array {
    return encodeEnvelope(ROUND_FORMAT, [fromLsn, logBytes], this.#boundTo(key));
  }

  decodeRound(key: Uint8Array, value: Uint8Array): RoundMark {
    const fields = arrayField(openEnvelope(ROUND_FORMAT, value, this.#boundTo(key)), ROUND_FORMAT);
    return {
      fromLsn: numberField(fields[0], ROUND_FORMAT) as Lsn,
      logBytes: numberField(fields[1], ROUND_FORMAT),
    };
  }

  /** Encodes one or more commits in LSN order. Delta encoding brings each to about five bytes. */
  encodeCommits(key: Uint8Array, commits: readonly Commit[]): Uint8Array {
    const fields: number[] = [];
    let before: Commit = { lsn: NO_LSN, commitTimeMicros: 0 };
    for (const commit of commits) {
      fields.push(commit.lsn - before.lsn, commit.commitTimeMicros - before.commitTimeMicros);
      before = commit;
    }
    return encodeEnvelope(COMMITS_FORMAT, fields, this.#boundTo(key));
  }

  decodeCommits(key: Uint8Array, value: Uint8Array): readonly Commit[] {
    const fields = arrayField(openEnvelope(COMMITS_FORMAT, value, this.#boundTo(key)), COMMITS_FORMAT);
    if (fields.length < 2 || fields.length % 2 !== 0) throw malformed(COMMITS_FORMAT);
    const commits: Commit[] = [];
    let lsn: number = NO_LSN;
    let commitTimeMicros = 0;
    for (let at = 0; at < fields.length; at += 2) {
      lsn += numberField(fields[at], COMMITS_FORMAT);
      commitTimeMicros += numberField(fields[at + 1], COMMITS_FORMAT);
      commits.push({ lsn: lsn as Lsn, commitTimeMicros });
    }
    return commits;
  }

  /** Encodes a round's changed pages. Delta encoding brings each to about six bytes. */
  encodeChanges(key: Uint8Array, { fromLsn, spans }: RoundChanges): Uint8Array {
    const fields: number[] = [fromLsn];
    let before = 0;
    for (const { page, firstLsn, lastLsn } of spans) {
      fields.push(page - before, firstLsn - fromLsn, lastLsn - firstLsn);
      before = page;
    }
    return encodeEnvelope(CHANGES_FORMAT, fields, this.#boundTo(key));
  }

  decodeChanges(key: Uint8Array, value: Uint8Array): RoundChanges {
    const fields = arrayField(openEnvelope(CHANGES_FORMAT, value, this.#boundTo(key)), CHANGES_FORMAT);
    if (fields.length % 3 !== 1) throw malformed(CHANGES_FORMAT);
    const at = (index: number) => numberField(fields[index], CHANGES_FORMAT);
    const fromLsn = at(0) as Lsn;
    const spans: PageSpan[] = [];
    let page = 0;
    for (let i = 1; i < fields.length; i += 3) {
      page += at(i);
      const firstLsn = (fromLsn + at(i + 1)) as Lsn;
      spans.push({ page: page as PageNumber, firstLsn, lastLsn: (firstLsn + at(i + 2)) as Lsn });
    }
    return { fromLsn, spans };
  }

  encodeHydration(key: Uint8Array, progress: HydrationProgress): Uint8Array {
    const { id, throughLsn, cursor, highestPage, copiedBytes, isCopied } = progress;
    const at = cursor === null ? [] : [cursor.page, cursor.lsn, cursor.image];
    const fields = [encodeText(id), throughLsn, highestPage, copiedBytes, isCopied, ...at];
    return encodeEnvelope(HYDRATION_FORMAT, fields, this.#boundTo(key));
  }

  decodeHydration(key: Uint8Array, value: Uint8Array): HydrationProgress {
    const fields = arrayField(openEnvelope(HYDRATION_FORMAT, value, this.#boundTo(key)), HYDRATION_FORMAT);
    const at = (index: number) => numberField(fields[index], HYDRATION_FORMAT);
    const cursor: PageCursor | null =
      fields.length === 5
        ? null
        : { page: at(5) as PageNumber, lsn: at(6) as Lsn, image: fields[7] === true };
    return {
      id: decodeText(bytesField(fields[0], HYDRATION_FORMAT)),
      throughLsn: at(1) as Lsn,
      highestPage: at(2),
      copiedBytes: at(3),
      isCopied: fields[4] === true,
      cursor,
    };
  }

  #boundTo(key: Uint8Array): Crc32 {
    return (bytes, seed) => this.#crc32(bytes, this.#crc32(key, seed));
  }
}

/** Hard-state values have no envelope: the journal checksums them, and only their shape is checked here. */
export function encodeEpoch(epoch: Epoch): Uint8Array {
  return packStrict([epoch.number, epoch.writerId]);
}

export function decodeEpoch(bytes: Uint8Array): Epoch {
  const [number, writerId] = hardStateArray(bytes);
  if (typeof number !== 'number' || typeof writerId !== 'string') throw malformedHardState();
  return { number, writerId };
}

export function encodeLsns(...lsns: readonly Lsn[]): Uint8Array {
  return packStrict(lsns);
}

export function decodeLsns(bytes: Uint8Array): readonly Lsn[] {
  const lsns = hardStateArray(bytes);
  if (!lsns.every((lsn) => Number.isSafeInteger(lsn))) throw malformedHardState();
  return lsns as Lsn[];
}

const textEncoder = new TextEncoder();
const textDecoder = new TextDecoder();

export function encodeText(text: string): Uint8Array {
  return textEncoder.encode(text);
}

export function decodeText(bytes: Uint8Array): string {
  return textDecoder.decode(bytes);
}

function hardStateArray(bytes: Uint8Array): readonly unknown[] {
  const value = unpackStrict(bytes);
  if (!Array.isArray(value)) throw malformedHardState();
  return value;
}

function arrayField(value: unknown, format: Format): readonly unknown[] {
  if (!Array.isArray(value)) throw malformed(format);
  return value;
}

function numberField(value: unknown, format: Format): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0) throw malformed(format);
  return value;
}

function bytesField(value: unknown, format: Format): Uint8Array {
  if (!(value instanceof Uint8Array)) throw malformed(format);
  return value;
}

function malformed(format: Format): TidemarkError {
  return new TidemarkError('CORRUPT', `malformed ${format.what}`);
}

function malformedHardState(): TidemarkError {
  return new TidemarkError('CORRUPT', 'malformed hard state value');
}

/**
 * Encodes the body of a redo record: either the byte ranges that changed (a delta) or the whole page (an
 * image). As in Aurora, a record carries the difference between the page's before-image and after-image
 * (Aurora paper, section 3.2).
 *
 * A delta's body is a sequence of ascending, disjoint ranges:
 *
 *     skip (varint): bytes from the end of the previous range (or the start of the page) to this one
 *     length (varint): from 1 to the rest of the page
 *     length bytes: the new content
 *
 * One *move* may precede the ranges. It copies bytes of the base page to another offset, and the ranges then
 * describe the remaining differences. A zero in the second field distinguishes it from a range:
 *
 *     to (varint), 0, length (varint, not 0), from (varint)
 *
 * Moves exist for B-tree pages. Cell pointers take two bytes each and are sorted by key, so inserting or
 * deleting a cell shifts all later pointers (SQLite's file format, section 1.6). Encoded as ranges, those
 * shifts were half of the redo for an index insert.
 *
 * A varint has 7 bits per byte, low bits first, with the top bit set on all but the last byte. It needs at
 * most two bytes.
 *
 * Invariants
 * 1. applyChange(base, diffPage(page, base, next)) equals next, byte for byte.
 * 2. A delta's body is always shorter than a page. A larger change becomes an image.
 * 3. No result shares memory with `base` or `next`: records are immutable, but the engine's buffers are not.
 */
import { assert } from '../base/assert.ts';
import { TidemarkError } from '../base/errors.ts';
import { PAGE_SIZE_BYTES } from '../base/limits.ts';
import type { PageNumber } from './lsn.ts';
import { isPackedAt } from './packed-images.ts';
import type { PageChange, RecordKind } from './record.ts';

/**
 * Two changes that are at most this many bytes apart are merged into one range. A separate range needs at
 * least two header bytes, and those cost more to process than two data bytes.
 */
const MERGE_GAP_BYTES = 2;
/** Inserting or deleting a cell shifts the later cell pointers by this many bytes. */
const CELL_POINTER_BYTES = 2;
/**
 * A shorter move saves nothing: its header takes up to seven bytes, and splitting a range adds another
 * header.
 */
const MIN_MOVE_BYTES = 16;
const WORD_BYTES = 4;
const PAGE_WORDS = PAGE_SIZE_BYTES / WORD_BYTES;

/**
 * Word views need alignment, so unaligned pages are copied here first. All calls can share these buffers
 * because the code is single-threaded and not re-entrant.
 */
const alignedBase = new Int32Array(PAGE_WORDS);
const alignedNext = new Int32Array(PAGE_WORDS);
const bodyScratch = new Uint8Array(PAGE_SIZE_BYTES);
const movedBase = new Uint8Array(PAGE_SIZE_BYTES);
const movedBaseWords = new Int32Array(movedBase.buffer);
/** The longest range found by the last `writeRanges` call. `findMove` searches within it. */
const longest = { start: 0, end: 0 };

interface Move {
  readonly to: number;
  readonly length: number;
  readonly from: number;
}

/** Returns a delta, or null if nothing changed. Returns an image if `base` is null or no delta is shorter. */
export function diffPage(page: PageNumber, base: Uint8Array | null, next: Uint8Array): PageChange | null {
  assert(next.length === PAGE_SIZE_BYTES, `page ${page} has ${next.length} bytes`);
  if (base === null) return image(page, next);
  assert(base.length === PAGE_SIZE_BYTES, `base of page ${page} has ${base.length} bytes`);

  const nextWords = words(next, alignedNext);
  let bodyBytes = writeRanges(base, next, words(base, alignedBase), nextWords, 0);
  if (bodyBytes === 0) return null;
  const move = bodyBytes < PAGE_SIZE_BYTES ? findMove(base, next) : null;
  if (move !== null) {
    movedBase.set(base);
    movedBase.copyWithin(move.to, move.from, move.from + move.length);
    bodyBytes = writeRanges(movedBase, next, movedBaseWords, nextWords, writeMove(move));
  }
  if (bodyBytes >= PAGE_SIZE_BYTES) return image(page, next);
  return { page, kind: 'delta', body: bodyScratch.slice(0, bodyBytes) };
}

/**
 * Returns a new copy of the page with `change` applied. Throws CORRUPT if the body is malformed or a delta
 * has no base page.
 */
export function applyChange(
  base: Uint8Array | null,
  change: { readonly kind: RecordKind; readonly body: Uint8Array },
): Uint8Array {
  const { kind, body } = change;
  checkBody(kind, body);
  if (kind === 'image') {
    if (body.length < PAGE_SIZE_BYTES) throw new TidemarkError('CORRUPT', 'a page image is still packed');
    return copyOf(body);
  }
  if (base === null) throw new TidemarkError('CORRUPT', 'a delta record has no page to apply to');
  assert(base.length === PAGE_SIZE_BYTES, `base page has ${base.length} bytes`);

  const page = copyOf(base);
  putRanges(page, body);
  return page;
}

/** Applies changes oldest first and copies the page only once. Coalescing and page reads use it. */
export function applyChanges(
  base: Uint8Array | null,
  changes: readonly { readonly kind: RecordKind; readonly body: Uint8Array }[],
): Uint8Array | null {
  let newestImage = changes.length - 1;
  while (newestImage >= 0 && changes[newestImage]?.kind !== 'image') newestImage -= 1;
  let page: Uint8Array | null = null;
  for (let i = Math.max(newestImage, 0); i < changes.length; i += 1) {
    const change = changes[i] as { readonly kind: RecordKind; readonly body: Uint8Array };
    if (page === null) {
      page = applyChange(base, change);
    } else {
      applyInPlace(page, change.body);
    }
  }
  return page ?? base;
}

/**
 * Applies a delta to `page` in place. If the body is malformed, throws CORRUPT and leaves the page intact.
 */
export function applyInPlace(page: Uint8Array, body: Uint8Array): void {
  checkBody('delta', body);
  putRanges(page, body);
}

/** Throws CORRUPT unless `bytes` from `start` to `end` is a well-formed body of this `kind`. */
export function checkBody(kind: RecordKind, bytes: Uint8Array, start = 0, end = bytes.length): void {
  const bodyBytes = end - start;
  if (kind === 'image') {
    if (bodyBytes !== PAGE_SIZE_BYTES && !isPackedAt(bytes, start, end)) {
      throw new TidemarkError('CORRUPT', `a page image has ${bodyBytes} bytes instead of ${PAGE_SIZE_BYTES}`);
    }
    return;
  }
  if (bodyBytes === 0 || bodyBytes >= PAGE_SIZE_BYTES) {
    throw new TidemarkError('CORRUPT', `a delta's body has ${bodyBytes} bytes`);
  }
  const move = moveOf(bytes, start);
  if (move !== null && (move.length === 0 || Math.max(move.from, move.to) + move.length > PAGE_SIZE_BYTES)) {
    throw new TidemarkError('CORRUPT', "a delta's move does not fit its page");
  }
  let at = start + (move === null ? 0 : moveHeaderBytes(move));
  let offset = 0;
  if (at > end) throw new TidemarkError('CORRUPT', "a delta's move is truncated");
  while (at < end) {
    const skip = varintAt(bytes, at);
    at += skip < 0x80 ? 1 : 2;
    const length = varintAt(bytes, at);
    at += length < 0x80 ? 1 : 2;
    offset += skip + length;
    at += length;
    if (length === 0 || offset > PAGE_SIZE_BYTES || at > end) {
      throw new TidemarkError('CORRUPT', "a delta's byte range does not fit its page or body");
    }
  }
}

function image(page: PageNumber, next: Uint8Array): PageChange {
  return { page, kind: 'image', body: copyOf(next) };
}

/** Copies into a plain Uint8Array. `slice()` is not enough, because on a Buffer it shares memory. */
function copyOf(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}

function words(bytes: Uint8Array, scratch: Int32Array): Int32Array {
  if (bytes.byteOffset % WORD_BYTES === 0) return new Int32Array(bytes.buffer, bytes.byteOffset, PAGE_WORDS);
  new Uint8Array(scratch.buffer).set(bytes);
  return scratch;
}

/** Finds the longest part of the `longest` range that equals the base shifted by one cell pointer. */
function findMove(base: Uint8Array, next: Uint8Array): Move | null {
  let found: Move | null = null;
  if (longest.end - longest.start < MIN_MOVE_BYTES) return found;
  for (const shift of [CELL_POINTER_BYTES, -CELL_POINTER_BYTES]) {
    // Probe every MIN_MOVE_BYTES bytes: any match that is long enough contains one of these positions.
    for (let at = longest.start + MIN_MOVE_BYTES - 1; at < longest.end; at += MIN_MOVE_BYTES) {
      if (next[at] !== base[at - shift]) continue;
      let start = at;
      while (start > longest.start && next[start - 1] === base[start - 1 - shift]) start -= 1;
      while (at < longest.end && next[at] === base[at - shift]) at += 1;
      if (at - start >= Math.max(MIN_MOVE_BYTES, (found?.length ?? 0) + 1))
        found = { to: start, length: at - start, from: start - shift };
    }
  }
  return found;
}

/**
 * Encodes the differing ranges into bodyScratch, starting at offset `from`. Returns the body's length,
 * PAGE_SIZE_BYTES if the delta would be no shorter than an image, or 0 if the body is empty.
 */
function writeRanges(
  base: Uint8Array,
  next: Uint8Array,
  baseWords: Int32Array,
  nextWords: Int32Array,
  from: number,
): number {
  let written = from;
  let previousEnd = 0;
  longest.start = 0;
  longest.end = 0;
  let start = -1; // the start of the open range
  let end = 0; // one past its last differing byte
  for (let word = 0; word < PAGE_WORDS; word += 1) {
    if (baseWords[word] === nextWords[word]) word = nextDifference(baseWords, nextWords, word);
    if (word === PAGE_WORDS) break;
    const wordStart = word * WORD_BYTES;
    for (let at = wordStart; at < wordStart + WORD_BYTES; at += 1) {
      if (base[at] === next[at]) continue;
      if (start >= 0 && at - end > MERGE_GAP_BYTES) {
        written = writeRange(next, written, start - previousEnd, start, end);
        if (written === PAGE_SIZE_BYTES) return PAGE_SIZE_BYTES;
        previousEnd = end;
        start = at;
      } else if (start < 0) {
        start = at;
      }
      end = at + 1;
    }
  }
  return start < 0 ? written : writeRange(next, written, start - previousEnd, start, end);
}

/**
 * Returns the index of the next differing word, or PAGE_WORDS if there is none. Most of a page is unchanged,
 * so the loop compares four words at a time.
 */
function nextDifference(a: Int32Array, b: Int32Array, from: number): number {
  let i = from;
  for (; i <= PAGE_WORDS - 4; i += 4) {
    const bits =
      (a[i]! ^ b[i]!) | (a[i + 1]! ^ b[i + 1]!) | (a[i + 2]! ^ b[i + 2]!) | (a[i + 3]! ^ b[i + 3]!);
    if (bits !== 0) break;
  }
  while (i < PAGE_WORDS && a[i] === b[i]) i += 1;
  return i;
}

function writeRange(next: Uint8Array, written: number, skip: number, start: number, end: number): number {
  const length = end - start;
  if (length > longest.end - longest.start) {
    longest.start = start;
    longest.end = end;
  }
  // The two varints take at most four bytes. Past this size, a delta is no shorter than an image.
  if (written + 4 + length >= PAGE_SIZE_BYTES) return PAGE_SIZE_BYTES;
  let at = writeVarint(written, skip);
  at = writeVarint(at, length);
  // A loop beats a typed-array copy for the few bytes of a typical range.
  if (length <= 32) {
    for (let i = start; i < end; i += 1) bodyScratch[at++] = next[i] as number;
    return at;
  }
  bodyScratch.set(next.subarray(start, end), at);
  return at + length;
}

function writeMove({ to, length, from }: Move): number {
  const at = writeVarint(0, to);
  bodyScratch[at] = 0;
  return writeVarint(writeVarint(at + 1, length), from);
}

function writeVarint(at: number, value: number): number {
  if (value < 0x80) {
    bodyScratch[at] = value;
    return at + 1;
  }
  bodyScratch[at] = (value & 0x7f) | 0x80;
  bodyScratch[at + 1] = value >>> 7;
  return at + 2;
}

/**
 * Reads a varint. Throws CORRUPT if it is truncated or not in its shortest form, so callers can infer its
 * width from its value. A varint longer than two bytes decodes to more than a page, which checkBody rejects.
 */
function varintAt(body: Uint8Array, at: number): number {
  const low = body[at];
  if (low === undefined) throw new TidemarkError('CORRUPT', "a delta's range header is truncated");
  if (low < 0x80) return low;
  const high = body[at + 1];
  if (high === undefined || high === 0) {
    throw new TidemarkError('CORRUPT', "a delta's range header is malformed");
  }
  return (low & 0x7f) | (high << 7);
}

/** Returns the move at the beginning of the delta body at `start`, or null if the body has none. */
function moveOf(body: Uint8Array, start = 0): Move | null {
  const to = varintAt(body, start);
  let at = start + (to < 0x80 ? 1 : 2);
  if (body[at] !== 0) return null;
  at += 1;
  const length = varintAt(body, at);
  return { to, length, from: varintAt(body, at + (length < 0x80 ? 1 : 2)) };
}

function moveHeaderBytes({ to, length, from }: Move): number {
  return 1 + (to < 0x80 ? 1 : 2) + (length < 0x80 ? 1 : 2) + (from < 0x80 ? 1 : 2);
}

/** Applies a delta body that has already passed checkBody. */
function putRanges(page: Uint8Array, body: Uint8Array): void {
  const move = moveOf(body);
  if (move !== null) page.copyWithin(move.to, move.from, move.from + move.length);
  let at = move === null ? 0 : moveHeaderBytes(move);
  let offset = 0;
  while (at < body.length) {
    const skip = varintAt(body, at);
    at += skip < 0x80 ? 1 : 2;
    const length = varintAt(body, at);
    at += length < 0x80 ? 1 : 2;
    offset += skip;
    if (length <= 32) {
      for (let i = 0; i < length; i += 1) page[offset + i] = body[at + i] as number;
    } else {
      page.set(body.subarray(at, at + length), offset);
    }
    offset += length;
    at += length;
  }
}

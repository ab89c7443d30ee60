/** Finds many values at once inside other values. It compares all types in one form, so that a cast hides no copy. */
import { createHash } from 'node:crypto';
import type { SqlValue } from '../../engine/api.ts';

/** A longer value is represented by its digest and by excerpts. */
export const MAX_PATTERN_BYTES = 256;
/** A shorter pattern matches only as a whole word. */
export const MIN_INFIX_BYTES = 6;
/** JSON inside a JSON string is escaped twice. */
const MAX_DECODINGS = 3;
const ENCODED = /(?:\\u[\da-f]{4}){1,64}|\\["\\/bfnrt]|''|%[\da-f]{2}|[\da-f]{12,}/g;
const FILTER_BITS = 25;
const HASH_START = 0x811c9dc5;

/** Returns a string with one character for each byte of the value, and with ASCII letters in lower case. */
export function searchForm(value: SqlValue): string {
  if (value === null) return '';
  if (typeof value === 'bigint' || typeof value === 'number') return String(value);
  if (typeof value === 'string' && Buffer.byteLength(value) === value.length) return value.toLowerCase();
  const bytes = Buffer.from(value);
  for (let at = 0; at < bytes.length; at += 1) {
    const byte = bytes[at] as number;
    if (byte >= 0x41 && byte <= 0x5a) bytes[at] = byte + 0x20;
  }
  return bytes.toString('latin1');
}

/** Returns the pattern that matches a whole value. */
export function patternOf(form: string): string {
  return form.length <= MAX_PATTERN_BYTES
    ? form
    : createHash('sha256').update(form, 'latin1').digest('base64');
}

/** Undoes one layer of the escapes of JSON, SQL and URLs, and of hexadecimal digits. */
function decoded(form: string): string {
  return form.replace(ENCODED, (code) => {
    if (code === "''") return "'";
    return searchForm(code[0] === '\\' ? JSON.parse(`"${code}"`) : Buffer.from(code.replace('%', ''), 'hex'));
  });
}

function extended(hash: number, byte: number): number {
  return Math.imul(hash ^ (hash >>> 15) ^ byte, 0x9e3779b1);
}

export function hashOf(form: string): number {
  let hash = HASH_START;
  for (let at = 0; at < form.length; at += 1) hash = extended(hash, form.charCodeAt(at));
  return hash;
}

const isPowerOfTwo = (length: number): boolean => (length & (length - 1)) === 0;
const isDigit = (byte: number): boolean => byte >= 0x30 && byte <= 0x39;
const isLetter = (byte: number): boolean => byte >= 0x61 && byte <= 0x7a;

/** Returns true if the position is between two characters of the kind. */
function splits(form: string, at: number, isOfKind: (byte: number) => boolean): boolean {
  return at > 0 && at < form.length && isOfKind(form.charCodeAt(at - 1)) && isOfKind(form.charCodeAt(at));
}

/** A set of hashes of a fixed size, which may also claim to have a hash that it lacks. */
export class HashFilter {
  readonly #bytes = new Uint8Array(2 ** FILTER_BITS / 8);

  add(hash: number): void {
    const bit = hash >>> (32 - FILTER_BITS);
    this.#bytes[bit >>> 3] = (this.#bytes[bit >>> 3] as number) | (1 << (bit & 7));
  }

  mayHave(hash: number): boolean {
    const bit = hash >>> (32 - FILTER_BITS);
    return ((this.#bytes[bit >>> 3] as number) & (1 << (bit & 7))) !== 0;
  }
}

/** Says whether a match is the whole value, stands apart inside it, or begins or ends within a word or a number. */
export type Fit = 'whole' | 'apart' | 'in-word' | 'in-number';

export class ValueSearch<Entry extends { readonly pattern: string }> {
  readonly #entries = new Map<string, Entry[]>();
  readonly #patterns = new HashFilter();
  readonly #hasLength = new Uint8Array(MAX_PATTERN_BYTES + 1);
  /** Has the beginnings of the patterns whose lengths are powers of two, so that most attempts end after a few bytes. */
  readonly #beginnings = new HashFilter();

  add(entry: Entry): void {
    const { pattern } = entry;
    this.#entries.set(pattern, this.#entries.get(pattern)?.concat(entry) ?? [entry]);
    this.#hasLength[pattern.length] = 1;
    let hash = HASH_START;
    for (let length = 1; length <= pattern.length; length += 1) {
      hash = extended(hash, pattern.charCodeAt(length - 1));
      if (isPowerOfTwo(length)) this.#beginnings.add(hash);
    }
    this.#patterns.add(hash);
  }

  /** Reports each occurrence of a pattern, at least once. */
  find(form: string, onMatch: (entry: Entry, fit: Fit) => void): void {
    const whole = patternOf(form);
    if (this.#hasLength[whole.length] === 1)
      for (const entry of this.#entries.get(whole) ?? []) onMatch(entry, 'whole');
    this.#findInside(form, 1, form.length - 1, onMatch);
    // A form in a URL has a plus sign for each space.
    if (form.includes('+'))
      this.#findInside(decoded(form.replaceAll('+', ' ')), MIN_INFIX_BYTES, form.length, onMatch);
    for (let layer = 0, outer = form; layer < MAX_DECODINGS; layer += 1) {
      const inner = decoded(outer);
      if (inner === outer) return;
      // The bytes of a decoded digest would match short patterns by chance.
      this.#findInside(inner, MIN_INFIX_BYTES, inner.length, onMatch);
      outer = inner;
    }
  }

  #findInside(
    form: string,
    minBytes: number,
    maxBytes: number,
    onMatch: (entry: Entry, fit: Fit) => void,
  ): void {
    for (let start = 0, runEnd = 0; start < form.length; start += 1) {
      // The end of a long run of one byte has all of the run's matches.
      while (runEnd < form.length && form.charCodeAt(runEnd) === form.charCodeAt(start)) runEnd += 1;
      start = Math.max(start, runEnd - MAX_PATTERN_BYTES);
      const longest = Math.min(form.length - start, maxBytes, MAX_PATTERN_BYTES);
      for (let length = 1, hash = HASH_START; length <= longest; length += 1) {
        const end = start + length;
        hash = extended(hash, form.charCodeAt(end - 1));
        if (isPowerOfTwo(length) && !this.#beginnings.mayHave(hash)) break;
        if (length < minBytes || this.#hasLength[length] === 0 || !this.#patterns.mayHave(hash)) continue;
        if (length < MIN_INFIX_BYTES && !isWholeWord(form, start, end)) continue;
        for (const entry of this.#entries.get(form.slice(start, end)) ?? [])
          onMatch(entry, fitOf(form, start, end));
      }
    }
  }
}

const isAlphanumeric = (byte: number): boolean => isDigit(byte) || isLetter(byte);

function isWholeWord(form: string, start: number, end: number): boolean {
  return !splits(form, start, isAlphanumeric) && !splits(form, end, isAlphanumeric);
}

function fitOf(form: string, start: number, end: number): Fit {
  if (splits(form, start, isDigit) || splits(form, end, isDigit)) return 'in-number';
  return splits(form, start, isLetter) || splits(form, end, isLetter) ? 'in-word' : 'apart';
}

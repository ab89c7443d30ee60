/**
 * Reads and writes the characters of byte strings (call.ts). A character ends before the next lead byte. Even an invalid
 * one has at most four bytes, so each step through a text takes constant time.
 */
import type { ResultBuffer } from './call.ts';

const MAX_BYTES = 4;
const REPLACEMENT = 0xfffd;
const LEAD_BITS = [0, 0, 0xc0, 0xe0, 0xf0];

export function isAscii(text: string): boolean {
  return !/[\x80-\xff]/.test(text);
}

function isContinuation(text: string, at: number): boolean {
  return (text.charCodeAt(at) & 0xc0) === 0x80;
}

/** Returns the position of the character after the one at `at`. */
export function after(text: string, at: number): number {
  let next = at + 1;
  while (next < at + MAX_BYTES && isContinuation(text, next)) next += 1;
  return next;
}

/** Returns the position of the character that ends at `at`. */
export function before(text: string, at: number): number {
  let previous = at - 1;
  while (previous > Math.max(0, at - MAX_BYTES) && isContinuation(text, previous)) previous -= 1;
  return previous;
}

export function lengthOf(text: string): number {
  let length = 0;
  for (let at = 0; at < text.length; at = after(text, at)) length += 1;
  return length;
}

/** Returns the characters from `start` to before `end`. A negative position counts as 0. */
export function slice(text: string, start: number, end = Number.POSITIVE_INFINITY): string {
  let [from, index] = [0, 0];
  for (; index < start && from < text.length; index += 1) from = after(text, from);
  let to = from;
  for (; index < end && to < text.length; index += 1) to = after(text, to);
  return text.slice(from, to);
}

/** Returns the code point at `at`, or that of the replacement character if the bytes have none. */
export function codeAt(text: string, at: number): number {
  const lead = text.charCodeAt(at);
  if (lead < 0x80) return lead;
  const size = Math.clz32(~lead << 24);
  if (size < 2 || size > MAX_BYTES || after(text, at) !== at + size) return REPLACEMENT;
  let code = lead & (0x7f >> size);
  for (let i = 1; i < size; i += 1) code = (code << 6) | (text.charCodeAt(at + i) & 0x3f);
  return code > 0x10_ffff ? REPLACEMENT : code;
}

export function addCode(output: ResultBuffer, code: number): void {
  const size = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x1_0000 ? 3 : 4;
  output.addByte((LEAD_BITS[size] as number) | (code >> (6 * (size - 1))));
  for (let shift = 6 * (size - 2); shift >= 0; shift -= 6) output.addByte(0x80 | ((code >> shift) & 0x3f));
}

/**
 * Hashes SQL without the contents of its strings, numbers and comments. Texts with the same fingerprint have the same
 * pattern, so only the first is tokenized, and the cache of patterns keeps no text. A collision would only count a
 * statement under another pattern. A number that may be a column's position, as in `ORDER BY 2`, is hashed whole.
 */
import { randomInt } from 'node:crypto';
import { MAX_READ_CHARACTERS } from './pattern.ts';

const SEED = randomInt(2 ** 30);
/** Bytes are read several times as fast as a string's characters. They are all zero between two calls. */
const scratch = Buffer.alloc(3 * MAX_READ_CHARACTERS + 1);

export function fingerprintOf(sql: string): number {
  // The bundler turns a module's constants into variables, which V8 would load again for each byte.
  const bytes = scratch;
  const NONE = -1;
  const SPACE = 0x20;
  const QUOTE = 0x27;
  const ZERO = 0x30;
  const DASH = 0x2d;
  const SLASH = 0x2f;
  const STAR = 0x2a;
  const COMMA = 0x2c;
  const LOWER_B = 0x62;
  const LOWER_Y = 0x79;
  const LOWER_CASE = 0x20;
  const end = bytes.write(sql.slice(0, MAX_READ_CHARACTERS));
  let low = (SEED + Number(sql.length > MAX_READ_CHARACTERS)) | 0;
  let high = 0;
  let isInWord = false;
  /** True once a word has ended in "by". */
  let isAfterBy = false;
  /** The last byte that was hashed and is no space. */
  let last = NONE;
  /** The byte that closes the current quoted name. */
  let closing = NONE;
  for (let at = 0; at < end;) {
    let code = bytes[at++] as number;
    if (closing !== NONE) {
      if (code === closing) closing = NONE;
    } else if (isLetter(code)) isInWord = true;
    else if (isDigit(code)) {
      isInWord ||= isAfterBy && (last === COMMA || (last | LOWER_CASE) === LOWER_Y);
      if (!isInWord) for (code = ZERO; isDigit(bytes[at] as number);) at += 1;
    } else {
      isAfterBy ||=
        isInWord && (last | LOWER_CASE) === LOWER_Y && ((bytes[at - 3] as number) | LOWER_CASE) === LOWER_B;
      isInWord = false;
      if (code === QUOTE) {
        while (at < end && (bytes[at] !== QUOTE || bytes[at + 1] === QUOTE))
          at += bytes[at] === QUOTE ? 2 : 1;
        if (at++ === end) code = NONE;
      } else if ((code === DASH && bytes[at] === DASH) || (code === SLASH && bytes[at] === STAR)) {
        at = offsetAfter(code === DASH ? '\n' : '*/', at + 1);
        code = SPACE;
      } else closing = closingQuoteOf(code);
    }
    if (code > SPACE) last = code;
    low = Math.imul(low ^ code, 0x0100_0193);
    high = (high + (low ^ (low >>> 15))) | 0;
  }
  bytes.fill(0, 0, end);
  return (high >>> 11) * 2 ** 32 + (low >>> 0);
}

function offsetAfter(closing: string, from: number): number {
  const at = scratch.indexOf(closing, from);
  return at < 0 ? scratch.length : at + closing.length;
}

/** Returns the byte that closes a name in double quotes, backticks or brackets, and -1 for any other. */
function closingQuoteOf(code: number): number {
  if (code === 0x22 || code === 0x60) return code;
  return code === 0x5b ? 0x5d : -1;
}

/** SQLite also takes `_`, `$` and everything beyond ASCII for letters. */
function isLetter(code: number): boolean {
  return ((code | 0x20) >= 0x61 && (code | 0x20) <= 0x7a) || code === 0x5f || code === 0x24 || code > 0x7f;
}

function isDigit(code: number): boolean {
  return code >= 0x30 && code <= 0x39;
}

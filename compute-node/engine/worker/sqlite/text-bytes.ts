/**
 * Decodes stored text. SQLite stores any bytes as text, but bytes that are not UTF-8 cannot round-trip
 * through a string.
 */
import { isUtf8 } from 'node:buffer';

/** The character that decoders substitute for invalid input. */
export const REPLACEMENT = '\ufffd';

/**
 * HALF matches a surrogate encoded as if it were a character. PAIR matches an encoded surrogate pair, which
 * some programs write for one character.
 */
const HALF = /\xed[\xa0-\xbf][\x80-\xbf]/g;
const PAIR = /\xed[\xa0-\xaf][\x80-\xbf]\xed[\xb0-\xbf]/;
const REPLACEMENT_BYTES = '\xef\xbf\xbd';

/**
 * Decodes `bytes`, or returns null if they are not UTF-8. A lone surrogate, as left by a truncated emoji,
 * becomes the replacement character: it has no other reading, and existing volumes contain such text.
 */
export function textOf(bytes: Uint8Array): string | null {
  if (isUtf8(bytes)) return Buffer.from(bytes).toString('utf8');
  const latin1 = Buffer.from(bytes).toString('latin1');
  if (PAIR.test(latin1)) return null;
  const replaced = Buffer.from(latin1.replaceAll(HALF, REPLACEMENT_BYTES), 'latin1');
  return isUtf8(replaced) ? replaced.toString('utf8') : null;
}

/**
 * Checks the encoding of command-line arguments. Node.js decodes them as UTF-8 before the command sees them,
 * and replaces invalid bytes with U+FFFD.
 */
import { isUtf8 } from 'node:buffer';
import { readFileSync } from 'node:fs';
import { badRequest, unlessThrown } from '../../src/base/errors.ts';

const REPLACED = '\ufffd';
const SHOWN_CHARS = 20;

/**
 * Throws BAD_REQUEST if decoding changed an argument. `given` is the raw command line, or null if the
 * operating system does not expose it.
 */
export function checkArguments(args: readonly string[], given: Uint8Array | null = givenBytes()): void {
  const changed = args.find((text) => text.includes(REPLACED));
  if (changed === undefined || (given !== null && isUtf8(given))) return;
  const at = changed.indexOf(REPLACED);
  const near = changed.slice(Math.max(0, at - SHOWN_CHARS), at + SHOWN_CHARS).replaceAll(/\s+/g, ' ');
  throw badRequest(`the command line is not UTF-8 text: …${near}…`, {
    nextStep:
      'Use a terminal that is set to UTF-8, or put the SQL in a file: tidemark sql --encoding NAME < FILE.',
  });
}

function givenBytes(): Uint8Array | null {
  // Windows passes arguments as UTF-16, so none is changed by decoding.
  if (process.platform === 'win32') return new Uint8Array(0);
  return unlessThrown(() => readFileSync('/proc/self/cmdline'), null);
}

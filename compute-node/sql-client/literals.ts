/** Formats SQL literals and names so that they read back as the same value. */
import type { SqlValue } from '../engine/api.ts';
import { KEYWORDS } from '../engine/sql/keywords.ts';

/** The raw bytes of text that is not valid UTF-8. */
export class TextBytes {
  readonly bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

export type ExactValue = SqlValue | TextBytes;

export function realText(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return 'Inf';
  if (value === Number.NEGATIVE_INFINITY) return '-Inf';
  const text = String(value);
  return Number.isInteger(value) && !text.includes('e') ? `${Object.is(value, -0) ? '-0' : text}.0` : text;
}

export function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('hex');
}

export function sqlLiteral(value: ExactValue): string {
  if (value instanceof TextBytes) return castLiteral(value.bytes);
  if (value === null) return 'NULL';
  if (typeof value === 'bigint') return value.toString();
  if (typeof value === 'number') return realLiteral(value);
  if (typeof value === 'string') return textLiteral(value);
  return `X'${hex(value)}'`;
}

function realLiteral(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return '1e999';
  if (value === Number.NEGATIVE_INFINITY) return '-1e999';
  return realText(value);
}

/** Matches control characters other than tab, line feed and carriage return. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: finding control characters is what it is for
const UNSAFE = /[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f-\u009f]/;

/**
 * Returns a string literal that contains no control character except tab, so that any reader preserves it.
 * NUL ends SQL text, terminals interpret other control characters, and line readers (including the sqlite3
 * tool's) drop `\r` before `\n`.
 */
function textLiteral(value: string): string {
  if (UNSAFE.test(value)) return castLiteral(Buffer.from(value, 'utf8'));
  let literal = value.replaceAll("'", "''");
  let wrap = (text: string): string => `'${text}'`;
  for (const [char, code, base] of [
    ['\n', 10, '\\n'],
    ['\r', 13, '\\r'],
  ] as const) {
    if (!literal.includes(char)) continue;
    const marker = unused(literal, base);
    literal = literal.replaceAll(char, marker);
    const inner = wrap;
    wrap = (text) => `replace(${inner(text)},'${marker}',char(${code}))`;
  }
  return wrap(literal);
}

/** Returns an expression for the text with exactly these bytes. */
function castLiteral(bytes: Uint8Array): string {
  return `CAST(X'${hex(bytes)}' AS TEXT)`;
}

function unused(text: string, base: string): string {
  if (!text.includes(base)) return base;
  for (let i = 0; ; i++) {
    const marker = `(${base}${i})`;
    if (!text.includes(marker)) return marker;
  }
}

/** Quotes a name if it is a keyword or is not a plain ASCII identifier. */
export function quoteName(name: string): string {
  if (/^[A-Za-z_][A-Za-z0-9_]*$/.test(name) && !KEYWORDS.has(name.toUpperCase())) return name;
  return `"${name.replaceAll('"', '""')}"`;
}

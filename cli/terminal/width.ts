/**
 * Measures text in terminal columns: East Asian wide characters and emoji take two, and combining and format
 * characters take none. It also escapes control characters, so that data cannot control the terminal.
 */

/** The sorted ranges that Unicode's EastAsianWidth.txt marks W or F, coarsened to blocks. */
const WIDE: readonly (readonly [number, number])[] = [
  [0x1100, 0x115f],
  [0x231a, 0x231b],
  [0x2329, 0x232a],
  [0x23e9, 0x23ec],
  [0x23f0, 0x23f0],
  [0x23f3, 0x23f3],
  [0x2e80, 0x303e],
  [0x3041, 0x33ff],
  [0x3400, 0x4dbf],
  [0x4e00, 0x9fff],
  [0xa000, 0xa4cf],
  [0xa960, 0xa97c],
  [0xac00, 0xd7a3],
  [0xf900, 0xfaff],
  [0xfe10, 0xfe19],
  [0xfe30, 0xfe6f],
  [0xff00, 0xff60],
  [0xffe0, 0xffe6],
  [0x16fe0, 0x18aff],
  [0x1b000, 0x1b2fb],
  [0x1f1e6, 0x1f1ff],
  [0x20000, 0x3fffd],
];

const ZERO = /^[\p{Mn}\p{Me}\p{Cf}]$/u;
const EMOJI = /\p{Emoji_Presentation}/u;
const SIMPLE = /^[\x20-\x7e]*$/;
/**
 * Matches Latin, Greek, Cyrillic and similar text, which has one column per code unit and no combining marks.
 */
const NARROW = /^[\x20-\x7e\u00a0-\u00ac\u00ae-\u02ff\u0370-\u0482\u048a-\u0590]*$/;

/** The segmenter is created lazily, because its tables take longer to load than the rest of this module. */
let graphemes: Intl.Segmenter | null = null;

export function displayWidth(text: string): number {
  if (SIMPLE.test(text) || NARROW.test(text)) return text.length;
  let width = 0;
  graphemes ??= new Intl.Segmenter(undefined, { granularity: 'grapheme' });
  for (const { segment } of graphemes.segment(text)) width += graphemeWidth(segment);
  return width;
}

function graphemeWidth(segment: string): number {
  // U+FE0F asks for the emoji form of a character that has both.
  if (EMOJI.test(segment) || segment.includes('\ufe0f')) return 2;
  let width = 0;
  for (const char of segment) {
    const code = char.codePointAt(0)!;
    if (ZERO.test(char)) continue;
    width = Math.max(width, isWide(code) ? 2 : 1);
  }
  return width;
}

function isWide(code: number): boolean {
  if (code < 0x1100) return false;
  for (const [first, last] of WIDE) {
    if (code < first) return false;
    if (code <= last) return true;
  }
  return false;
}

export function padEnd(text: string, width: number): string {
  const missing = width - displayWidth(text);
  return missing > 0 ? text + ' '.repeat(missing) : text;
}

export function padStart(text: string, width: number): string {
  const missing = width - displayWidth(text);
  return missing > 0 ? ' '.repeat(missing) + text : text;
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: finding control characters is what it is for
const CONTROL = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u2028\u2029\u202a-\u202e\u2066-\u2069]/g;

/** Escapes control characters and bidi overrides in the style of `\x1b`, but keeps newlines and tabs. */
export function printable(text: string): string {
  return text.replace(CONTROL, (char) => {
    if (char === '\r') return '\\r';
    const code = char.charCodeAt(0);
    return code < 0x100 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u${code.toString(16)}`;
  });
}

/**
 * Also escapes newlines and tabs, for text inside one line of a report, where a newline could forge another.
 */
export function printableLine(text: string): string {
  return printable(text).replaceAll('\n', '\\n').replaceAll('\t', '\\t');
}

/** Returns a copy of parsed JSON in which every string is a printable line. */
export function printableFields<T>(value: T): T {
  if (typeof value === 'string') return printableLine(value) as T;
  if (Array.isArray(value)) return value.map(printableFields) as T;
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, printableFields(field)])) as T;
}

/** Returns JSON that is safe to print. `JSON.stringify` alone leaves C1 controls and bidi overrides raw. */
export function printableJson(value: unknown, indent?: number): string {
  return JSON.stringify(value, null, indent).replace(
    CONTROL,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/**
 * Writes the console's exports, and reads their values back with their types. It also runs in browsers.
 *
 * Other programs' files do not say whether `"90210"` is text, or whether the apostrophe of `'007` is data. An export
 * therefore declares itself, in ways that mean nothing to other readers:
 *
 * 1. JSON begins with `JSON_START`.
 * 2. CSV quotes all text, and every name but the last plain one. CSV libraries treat all names alike.
 * 3. CSV for spreadsheets also has a byte-order mark, and apostrophes exactly where `escaped` puts them.
 * 4. CSV that would still look like another program's ends with LF, while its other lines end with CRLF.
 */
import type { SqlValue } from '../../../../compute-node/engine/api.ts';
import { foldName } from '../../../../compute-node/engine/sql/names.ts';
import { realText } from '../../../../compute-node/sql-client/literals.ts';
import { decodeBlob, encodeBlob } from './blobs.ts';
import { readNumber } from './numbers.ts';

/** `csv` is safe to open in a spreadsheet. `raw-csv` changes no value. */
export type ExportFormat = 'csv' | 'raw-csv' | 'json';

interface Writer {
  readonly head: string;
  row(values: readonly SqlValue[], index: number): string;
  /** Read it after the last row. */
  readonly tail: string;
}

export const JSON_START = '[ \t\n';

/** Text that a spreadsheet would run as a formula, or convert to a number, a date or a boolean. */
const CONVERTED =
  /^[\s\0]*[=+\-@＝＋－＠]|^[\t\r\n]|^(?=\D*\d)[\d\s.,:/()%$€£eE+-]+$|^\s*(?:true|false)\s*$/i;
/** A spreadsheet that splits at semicolons or tabs ignores the quotes, so a formula can begin inside a text. */
const INNER_FORMULA = /([;\t\r\n])((?:(?![\t\r\n])['"\s\0])*[=+\-@＝＋－＠])/g;
/** The words of dates and times such as `Jan 5`, `5 PM` and `2026-01-05T10:00Z`. */
const DATE_WORDS =
  /\b(?:jan|feb|ma[ry]|apr|ju[nl]|aug|sep|oct|nov|dec)(?:r?uary|ch|il|e|y|ust|t|t?ember|ober)?\b|(?<=\d ?)(?:[ap]m|[TZ])/gi;
/** Spreadsheets round integers that have more digits. */
const LONG_INTEGER = /^-?\d{16,}$/;
const NEEDS_QUOTES = /^$|^\s|\s$|[",;|\t\r\n]/;

export function writerOf(format: ExportFormat, columns: readonly string[]): Writer {
  const names = distinct(columns);
  if (format === 'json') {
    const keys = names.map((name) => JSON.stringify(name));
    return {
      head: JSON_START,
      row: (values, index) =>
        `${index === 0 ? '' : ',\n'}{${values.map((value, i) => `${keys[i]}:${jsonOf(value)}`).join(',')}}`,
      tail: '\n]\n',
    };
  }
  const plain = names.findLastIndex(isPlain);
  const header = names.map((name, i) => (i === plain ? name : fieldOf(name, format)));
  const isSigned = names.filter(isPlain).length > 1;
  let isDoubtful = false;
  return {
    // Excel reads a file as UTF-8 only if it has a byte-order mark.
    head: `${format === 'csv' ? '\ufeff' : ''}${header.join(',')}`,
    row(values) {
      const fields = values.map((value) => fieldOf(value, format));
      isDoubtful ||= !isSigned && fields.some((field) => mayBeNumber(field.slice(0, -1), fields.length));
      return `\r\n${fields.join(',')}`;
    },
    get tail() {
      return isDoubtful ? '\n' : '\r\n';
    },
  };
}

/** Any writer quotes 1,200, and some quote a missing number that is alone in its row. `field` has its opening quote. */
export function mayBeNumber(field: string | null, fieldCount: number): boolean {
  if (!field?.startsWith('"') || !field.includes(',')) return field === '"' && fieldCount === 1;
  return (readNumber(field.slice(1), '.') ?? readNumber(field.slice(1), ',')) !== null;
}

/**
 * Returns the value that an export writes as this CSV field, or undefined if it writes none so. A quoted field
 * still has its opening quote.
 */
export function valueOfField(field: string | null, format: ExportFormat): SqlValue | undefined {
  if (field === null) return null;
  if (field.startsWith('"')) {
    const text = field.slice(1);
    if (format !== 'csv') return text;
    return escaped(unescaped(text)) === text ? unescaped(text) : undefined;
  }
  if (/^x'/.test(field)) {
    const blob = decodeBlob(field, 'hexadecimal');
    return blob instanceof Uint8Array ? blob : undefined;
  }
  const digits = field.replace(/^'/, '');
  const value = /^-?\d+$/.test(digits) ? BigInt.asIntN(64, BigInt(digits)) : Number(digits);
  return !Number.isNaN(value) && fieldOf(value, format) === field ? value : undefined;
}

/** Returns the names of an export's header, or null if these fields are none. */
export function namesOfHeader(fields: readonly (string | null)[], format: ExportFormat): string[] | null {
  const names = fields.map((field) => (field?.startsWith('"') ? valueOfField(field, format) : field));
  if (!names.every((name) => typeof name === 'string')) return null;
  const plain = names.findLastIndex(isPlain);
  return fields.every((field, i) => field?.startsWith('"') === (i !== plain)) ? names : null;
}

/** Returns true if no CSV writer needs to quote or escape the text. */
function isPlain(text: string): boolean {
  return !needsQuotes(text) && escaped(text) === text;
}

export function needsQuotes(text: string): boolean {
  return NEEDS_QUOTES.test(text);
}

/** Text that begins with an apostrophe gets one too, so that removing the first always gives the text. */
function escaped(text: string): string {
  const lead = text.startsWith("'") || CONVERTED.test(text.replace(DATE_WORDS, '.')) ? "'" : '';
  return lead + text.replace(INNER_FORMULA, "$1'$2");
}

/** Removes the apostrophes that `escaped` could have added. */
export function unescaped(text: string): string {
  const bare = text.replace(/^'/, '').replace(INNER_FORMULA, (inner) => inner.replace("'", ''));
  return bare !== text && escaped(bare) === text ? bare : text;
}

function fieldOf(value: SqlValue, format: ExportFormat): string {
  if (value === null) return '';
  if (typeof value === 'string')
    return `"${(format === 'csv' ? escaped(value) : value).replaceAll('"', '""')}"`;
  if (value instanceof Uint8Array) return `x'${encodeBlob(value, 'hexadecimal')}'`;
  const text = numberText(value);
  return format === 'csv' && LONG_INTEGER.test(text) ? `'${text}` : text;
}

function jsonOf(value: SqlValue): string {
  if (value instanceof Uint8Array) return `{"base64":"${encodeBlob(value, 'base64')}"}`;
  return value === null || typeof value === 'string' ? JSON.stringify(value) : numberText(value);
}

/** A float keeps its point, because `2` would be an integer. 9e999 overflows to infinity in every parser. */
export function numberText(value: bigint | number): string {
  return typeof value === 'bigint' ? String(value) : realText(value).replace('Inf', '9e999');
}

/** A join can return two columns of the same name, and neither a table nor a JSON object can have both. */
function distinct(names: readonly string[]): readonly string[] {
  const given = new Set(names.map(foldName));
  const taken = new Set<string>();
  return names.map((name) => {
    let key = name;
    for (let n = 2; taken.has(foldName(key)) || (key !== name && given.has(foldName(key))); n++)
      key = `${name}_${n}`;
    taken.add(foldName(key));
    return key;
  });
}

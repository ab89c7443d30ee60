/** Writes rows as CSV, JSON or tab-separated text, for exports and the clipboard. */
import type { Value } from '../api/value.ts';
import { valueSql } from '../screens/data/literal.ts';

export type Row = readonly Value[];

/** `csv` is safe to open in a spreadsheet. `raw-csv` changes no value. */
export type Format = 'csv' | 'raw-csv' | 'json';

export interface Writer {
  readonly head: string;
  row(values: Row, index: number): string;
  readonly tail: string;
}

/** Text that a spreadsheet would run as a formula, or convert to a number, a date or a boolean. */
const CONVERTED = /^\s*[=+\-@＝＋－＠]|^[\t\r\n]|^(?=\D*\d)[\d\s.,:/()%$€£eE+-]+$|^(?:true|false)$/i;
/** Spreadsheets round integers that have more digits. */
const SPREADSHEET_DIGITS = 15;

export function writerOf(format: Format, names: readonly string[]): Writer {
  if (format === 'json') {
    const keys = distinct(names).map((name) => JSON.stringify(name));
    return {
      head: '[',
      row: (values, index) =>
        `${index === 0 ? '' : ','}\n{${values.map((value, i) => `${keys[i]}:${jsonOf(value)}`).join(',')}}`,
      tail: '\n]\n',
    };
  }
  const field = format === 'csv' ? spreadsheetField : csvField;
  const line = (values: Row): string => `${values.map(field).join(',')}\r\n`;
  // Excel reads a file as UTF-8 only if it has a byte-order mark.
  const mark = format === 'csv' ? '\ufeff' : '';
  return { head: mark + line(names.map((value) => ({ type: 'text', value }))), row: line, tail: '' };
}

export function formatRows(format: Format, names: readonly string[], rows: readonly Row[]): string {
  const writer = writerOf(format, names);
  return writer.head + rows.map(writer.row).join('') + writer.tail;
}

/** Returns text unchanged, NULL as an empty string, and other values as SQL literals. */
export function plainText(value: Value): string {
  if (value.type === 'null') return '';
  return value.type === 'text' ? value.value : valueSql(value);
}

export function tabSeparated(rows: readonly Row[]): string {
  const field = (value: Value): string => {
    const text = plainText(value);
    return /[\t\r\n]|^"/.test(text) ? inQuotes(text) : text;
  };
  return rows.map((row) => row.map(field).join('\t')).join('\n');
}

/** Text is always quoted, so an empty string differs from NULL. */
function csvField(value: Value): string {
  return value.type === 'text' ? inQuotes(value.value) : plainText(value);
}

function spreadsheetField(value: Value): string {
  const wouldChange =
    value.type === 'text'
      ? CONVERTED.test(value.value)
      : value.type === 'integer' && value.value.replace('-', '').length > SPREADSHEET_DIGITS;
  return wouldChange ? inQuotes(`'${plainText(value)}`) : csvField(value);
}

function inQuotes(text: string): string {
  return `"${text.replaceAll('"', '""')}"`;
}

function jsonOf(value: Value): string {
  if (value.type === 'null') return 'null';
  if (value.type === 'text') return JSON.stringify(value.value);
  // Hrana leaves out the padding, which some decoders require.
  if (value.type === 'blob')
    return `{"base64":"${value.base64.padEnd(Math.ceil(value.base64.length / 4) * 4, '=')}"}`;
  return valueSql(value);
}

/** A join can return two columns of the same name, and a JSON object would keep only one. */
function distinct(names: readonly string[]): readonly string[] {
  const taken = new Set<string>();
  return names.map((name) => {
    let key = name;
    for (let n = 2; taken.has(key) || (key !== name && names.includes(key)); n++) key = `${name}_${n}`;
    taken.add(key);
    return key;
  });
}

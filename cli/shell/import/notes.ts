/** Builds the notes that an import prints when a value gives a column a type that the user may not expect. */
import { numberIn } from './numbers.ts';
import type { ImportOptions } from './options.ts';
import type { InsertableColumn } from '../../../compute-node/features/dump/tables.ts';
import type { FileColumn, Seen } from './survey.ts';

/** Text values count as exceptions if the column has at least this many numbers for each of them, or if all are one word, such as n/a. */
const NUMBERS_PER_TEXT = 3;

const AS_TEXT = 'so it compares and sorts as text';
/** Matches an amount with a currency or percent sign, or with spaces or apostrophes between thousands. */
const FORMATTED = /^-?[$€£¥]\s?-?\d[\d.,]*$|^-?\d[\d.,]*\s?[$€£¥%]$|^-?[1-9]\d{0,2}(?:[\s'’]\d{3})+[.,]\d+$/;
const MAYBE_THOUSANDS = /^-?[1-9]\d{0,2}\.\d{3}$/;

/** Explains why a new column is TEXT, if it may have been meant to be numeric. */
export function textNote(column: FileColumn, name: string, { numbers, decimal }: ImportOptions): string[] {
  if (numbers === false) return [];
  const { seen, firstNonNumber } = column;
  const what = `${name} is TEXT, ${AS_TEXT}`;
  const likely = likelyNumber(column);
  if (likely !== undefined)
    return [
      `${what}: ${quoted(likely)} is stored as written; use --numbers to convert such values to numbers`,
    ];
  const text = seen.get('text');
  const comma = seen.get('comma');
  if (text !== undefined && FORMATTED.test(text.value))
    return [`${what}: ${quoted(text)} is formatted; save the file with plain numbers`];
  if (text !== undefined && isException(text, numbersIn(seen)))
    return [`${what}, because of ${quoted(text)}`];
  if (comma !== undefined && decimal === null && text === undefined) {
    const grouped =
      numberIn(comma.value, '.') === null ? '' : ' (or --numbers --decimal . if it separates thousands)';
    return [
      `${what}: ${quoted(comma)} has a decimal comma; use --decimal , to convert such values to numbers${grouped}`,
    ];
  }
  // Columns of words, and 007 without --numbers, are rarely meant as numbers.
  const isMeant =
    text === undefined
      ? numbers === true || decimalIn(seen) !== undefined
      : numberIn(text.value, null) !== null;
  return isMeant && firstNonNumber !== null ? [`${what}, because of ${quoted(firstNonNumber)}`] : [];
}

/** Warns that 1.234 in a new numeric column may mean thousands, as other columns have decimal commas. */
export function thousandsNote({ seen }: FileColumn, name: string): string[] {
  const value = seen.get('real') ?? seen.get('number-like');
  if (value === undefined || !MAYBE_THOUSANDS.test(value.value)) return [];
  return [
    `${name}: ${quoted(value)} was read with a decimal point; if that separates thousands, import again with --decimal ,`,
  ];
}

/** Returns a sample value if a TEXT column seems to hold amounts that `--numbers` would convert. */
export function likelyNumber({ seen, firstNonNumber }: FileColumn): Seen | undefined {
  if (firstNonNumber !== null) return undefined;
  return decimalIn(seen) ?? seen.get('text') ?? seen.get('grouped') ?? seen.get('comma');
}

/** Whole numbers such as +491701234567 and 1e5 are more often identifiers than amounts. */
function decimalIn(seen: FileColumn['seen']): Seen | undefined {
  const like = seen.get('number-like');
  return like !== undefined && (like.value.includes('.') || seen.has('real')) ? like : seen.get('whole-real');
}

/** Warns about non-numeric values that are loaded into an existing numeric column. */
export function nonNumericNote({ seen }: FileColumn, { name, type }: InsertableColumn): string[] {
  const text = seen.get('text') ?? seen.get('comma');
  if (text === undefined) return [];
  const values =
    text.count === 1
      ? '1 value is not a number and was stored as text:'
      : `${text.count} values are not numbers and were stored as text; the first is`;
  return [`${name} is ${type}, but ${values} ${quoted(text)}`];
}

function isException(text: Seen, numbers: number): boolean {
  return numbers >= (text.isUniform ? 1 : NUMBERS_PER_TEXT * text.count);
}

function numbersIn(seen: FileColumn['seen']): number {
  return [...seen].reduce((sum, [kind, { count }]) => (kind === 'text' ? sum : sum + count), 0);
}

export function quoted({ value, line }: Seen): string {
  const text = value.length <= 30 ? value : `${value.slice(0, 29)}…`;
  return `"${text}" (line ${line})`;
}

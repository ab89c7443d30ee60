/**
 * Decides which columns of a file are read as numbers, and with which decimal mark. A column that could be read in
 * two ways is a question: amounts that stay text compare as text, and identifiers that become numbers lose digits.
 */
import { type ColumnValues, type Example, isPlaceholder, quoted } from './column-values.ts';
import type { Layout } from './layout.ts';
import { type Mark, readNumber } from './numbers.ts';
import type { ImportOptions } from './options.ts';
import { isListed, optionsText } from './options-text.ts';
import { type Choice, ImportQuestion } from './question.ts';

export interface Candidate {
  readonly name: string;
  readonly values: ColumnValues;
  /** The numeric type that an existing table declares, or null for a column of a new table. */
  readonly declared: string | null;
}

/** The decimal mark of a column's numbers, or null if its values stay as they are written. */
export type Reading = Mark | null;

interface Doubt {
  readonly name: string;
  /** Worded to follow the column's name. */
  readonly what: string;
  /** The ways to read the column as numbers. */
  readonly choices: readonly Choice[];
  /** True if a column that is taken as written would still hold numbers. */
  readonly isNeverText?: boolean;
}

interface Context {
  readonly options: ImportOptions;
  readonly isJson: boolean;
  /** True if the file looks as if it came from a country that writes 1.200 for 1200. */
  readonly mayGroupByPoints: boolean;
}

/** Words count as exceptions in a column that has at least this many numbers for each of them. */
const NUMBERS_PER_WORD = 3;
const MAX_NAMED_COLUMNS = 5;
export const TRUTH = /^(?:true|false)$/i;

/** Throws an ImportQuestion if the options do not decide every column. */
export function readingsOf(
  columns: readonly Candidate[],
  layout: Layout,
  options: ImportOptions,
): readonly Reading[] {
  const needs = (mark: Mark): boolean =>
    columns.some(({ values }) => values.wordCount === 0 && values.find('misfit', mark === '.' ? ',' : '.'));
  const hasSemicolons = layout.kind === 'table' && layout.form.separator === ';';
  const mayGroupByPoints = needs(',') || (hasSemicolons && !needs('.'));
  const context = { options, isJson: layout.kind === 'json', mayGroupByPoints };
  const readings = columns.map((column) => readingOf(column, context));
  const doubts = readings.filter((reading) => typeof reading === 'object' && reading !== null);
  if (doubts.length > 0) throw questionAbout(doubts, options);
  return readings as readonly Reading[];
}

/** Returns true if every number reads back as it is written. One column cannot keep both 2 and 2.0. */
export function isExact(values: ColumnValues, mark: Mark): boolean {
  const isMixed = values.find('integer', mark) && values.find('whole-real', mark);
  return !isMixed && !values.find('inexact', mark) && !values.find('misfit', mark);
}

function readingOf(column: Candidate, context: Context): Reading | Doubt {
  const { name, values, declared } = column;
  const { options } = context;
  if (isListed(options.text, name)) return null;
  if (options.numbers === false) {
    const hasCommas = options.decimal === ',' && !values.find('misfit', ',');
    const isKept = !context.isJson && values.wordCount === 0 && (hasCommas || isExact(values, '.'));
    if (!isKept) return null;
  }
  if (declared === null && !holdsNumbers(values, context)) return null;
  const mark = markOf(column, context);
  if (typeof mark !== 'string') return mark;
  return doubtAboutWords(column, context) ?? doubtAboutForm(column, mark, context) ?? mark;
}

/** Returns false for a column of words or identifiers. */
function holdsNumbers(values: ColumnValues, { options, isJson }: Context): boolean {
  const { numberCount, wordCount, words } = values;
  const isCode = (mark: Mark): boolean => values.find('code', mark) !== undefined;
  if (numberCount === 0 || ((isCode('.') || isCode(',')) && !hasFraction(values))) return false;
  const hasFractions = values.find('real') !== undefined || values.find('misfit') !== undefined;
  // Programs write identifiers as strings in JSON.
  const isPlain = !hasFractions && !values.find('inexact') && !values.find('native');
  if (isJson && isPlain && options.numbers !== true) return false;
  const missing = [...words.values()].filter(
    ({ value }) => isPlaceholder(value) || isListed(options.nulls, value),
  );
  const others = missing.reduce((count, word) => count - word.count, wordCount);
  return (
    numberCount >= NUMBERS_PER_WORD * others || (numberCount > others && (hasFractions || words.size === 1))
  );
}

function hasFraction(values: ColumnValues): boolean {
  return (values.find('fraction') ?? values.find('fraction', ',')) !== undefined;
}

function markOf({ name, values }: Candidate, { options, mayGroupByPoints }: Context): Mark | Doubt {
  const { decimal } = options;
  const [needsComma, needsPoint] = [values.find('misfit', '.'), values.find('misfit', ',')];
  const marked = (example: Example, marks: readonly Mark[]): Choice[] =>
    marks.map((mark) => asNumbers(example, mark, { decimal: mark }));
  if (needsComma && needsPoint)
    return { name, what: `has both ${quoted(needsComma)} and ${quoted(needsPoint)}`, choices: [] };
  if (needsComma)
    return decimal === ',' ? ',' : like(name, needsComma, marked(needsComma, decimal ? [] : [',']));
  if (needsPoint) {
    if (decimal !== ',' || options.numbers === true) return '.';
    return like(name, needsPoint, [asNumbers(needsPoint, '.', { numbers: true })]);
  }
  const either = values.find('two-ways');
  if (decimal !== null || either === undefined) return decimal ?? '.';
  const hasComma = either.value.includes(',') || values.find('real', ',') !== undefined;
  // A program that pads 1.2 to 1.200 would also pad 950.
  const isPaddedUnevenly = values.find('integer') && values.find('inexact');
  if (!hasComma && !mayGroupByPoints && !isPaddedUnevenly) return '.';
  return { ...like(name, either, marked(either, ['.', ','])), isNeverText: !hasComma };
}

function doubtAboutWords({ name, values, declared }: Candidate, { options, isJson }: Context): Doubt | null {
  const words = [...values.words.values()];
  const isComplete = words.reduce((count, word) => count + word.count, 0) === values.wordCount;
  const isUnderstood = ({ value }: Example): boolean =>
    isListed(options.nulls, value) ||
    (declared === null ? !isJson && value.trim() === '' : /bool/i.test(declared) && TRUTH.test(value));
  const open = words.filter((word) => !isUnderstood(word));
  if (open.length === 0 && isComplete) return null;
  const what = `${declared === null ? 'has numbers, but also' : `is ${declared}, but the file has`} ${open[0] ? quoted(open[0]) : 'other text'}`;
  const label = `numbers, with NULL for ${open.map(({ value }) => `"${value}"`).join(', ')}`;
  const nulls = [...options.nulls, ...open.map(({ value }) => value)];
  return { name, what, choices: isComplete ? [{ label, options: { nulls } }] : [] };
}

function doubtAboutForm({ name, values, declared }: Candidate, mark: Mark, context: Context): Doubt | null {
  const find: ColumnValues['find'] = (trait) => values.find(trait, mark);
  if (values.units.size > 1)
    return { name, what: `has amounts in ${[...values.units].join(' and ')}`, choices: [] };
  const rounded = find('rounded');
  const tooLong = rounded && `has ${quoted(rounded)}, which a number would round`;
  if (tooLong && declared === null) return { name, what: tooLong, choices: [] };
  if (context.options.numbers === true) return null;
  // A column for fractions is meant to round.
  if (tooLong && /int/i.test(declared ?? ''))
    return { name, what: tooLong, choices: [asNumbers(rounded, mark, { numbers: true })], isNeverText: true };
  const example = find('unit') ?? (declared === null ? possibleText(find, context) : undefined);
  // No code is negative.
  const clash = declared === null && mark === '.' && !find('negative') ? values.spellings.clash : null;
  if (!example && clash?.[1] !== undefined) {
    const what = `has both ${clash.map(quoted).join(' and ')}, which may be different codes`;
    return { name, what, choices: [asNumbers(clash[1], mark, { numbers: true })] };
  }
  return example ? like(name, example, [asNumbers(example, mark, { numbers: true })]) : null;
}

/** Returns a value that may be a version or an identifier, or that JSON declares to be a string. */
function possibleText(find: ColumnValues['find'], context: Context): Example | undefined {
  if (context.isJson) return find('string');
  if (find('code')) return find('code');
  if (find('negative')) return undefined;
  const isVersion = find('tenths') && !find('decimal');
  if (find('padded')) return isVersion && find('padded')?.value.includes('.') ? find('padded') : undefined;
  return find('fraction') ? undefined : find('maybe-code');
}

function like(name: string, example: Example, choices: readonly Choice[]): Doubt {
  return { name, what: `has values like ${quoted(example)}`, choices };
}

function asNumbers({ value }: Example, mark: Mark, options: Choice['options']): Choice {
  return { label: `numbers, such as ${readNumber(value, mark)?.value}`, options };
}

/** Asks about the first doubt, and names the other columns that the same answer would decide. */
function questionAbout(doubts: readonly Doubt[], { text }: ImportOptions): ImportQuestion {
  const first = doubts[0] as Doubt;
  const answer = ({ choices }: Doubt): string => optionsText(choices[0]?.options ?? {});
  const alike = doubts.filter((doubt) => answer(doubt) === answer(first));
  const named = alike.slice(0, MAX_NAMED_COLUMNS);
  const more =
    alike.length > named.length ? `, and ${alike.length - named.length} more columns are alike` : '';
  const asText = (columns: readonly Doubt[], where: string): Choice => ({
    label: `text${where}, as written; it compares and sorts as text`,
    options: { text: [...text, ...columns.map(({ name }) => name)] },
  });
  const texts =
    alike.length === 1
      ? [asText(alike, '')]
      : [...named.map((doubt) => asText([doubt], ` in ${doubt.name}`)), asText(alike, ' in all of them')];
  return new ImportQuestion(`${named.map(({ name, what }) => `${name} ${what}`).join(', and ')}${more}`, [
    ...first.choices,
    ...(first.isNeverText ? [] : texts),
  ]);
}

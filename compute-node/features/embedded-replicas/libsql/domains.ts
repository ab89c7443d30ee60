/**
 * The sets of values that libSQL reads as our SQLite does, for each way in which an operation reads an operand. Their
 * conditions are SQL, so that a query can find a row outside of them.
 */

export type ValueType = 'integer' | 'real' | 'text' | 'blob';

/** Takes an operand's SQL. A result of NULL counts as false. */
type Condition = (value: string) => string;

/** Has NULL, every value of a type without a condition, and the other values that meet their type's condition. */
export interface Domain extends Partial<Readonly<Record<ValueType, Condition>>> {
  /** Describes a value outside of the domain. */
  readonly outside: string;
}

/** A double holds every decimal of this many digits. */
export const MAX_DIGITS = 15;
/**
 * libSQL rounds twice when it reads a decimal, so it can miss the nearest double if the decimal lies almost halfway
 * between two. With this many places, a decimal is always further from halfway than the first rounding moves it.
 */
export const MAX_SAFE_PLACES = 3;

const NONE: Condition = () => '0';
const TWO_DIGITS = '[0-9][0-9]';

const hasNoNul: Condition = (x) => `instr(CAST(${x} AS BLOB), x'00') = 0`;
const isOneOf = (x: string, patterns: readonly string[]): string =>
  `(${patterns.map((pattern) => `${x} GLOB '${pattern}'`).join(' OR ')})`;

/** libSQL prints 15 digits, where our SQLite prints as many as it takes to read the value back. */
const printsAlike: Condition = (x) =>
  `CAST(${x} AS TEXT) = printf('%!.15g', ${x}) AND (${x} = 0 OR abs(${x}) BETWEEN 1e-99 AND 1e99)`;

export const isShortDecimal: Condition = (x) =>
  `${hasNoNul(x)} AND ${isOneOf(x, ['[0-9]*', '-[0-9]*'])} AND CASE
     WHEN substr(${x}, 2) NOT GLOB '*[^0-9]*' THEN length(${x}) <= 18 OR (${x} NOT GLOB '-*' AND CAST(CAST(${x} AS INTEGER) AS TEXT) = ${x})
     ELSE length(${x}) <= ${MAX_DIGITS + 1} AND NOT ${isOneOf(x, ['?*[^0-9.]*', '*.*.*', `*.${'?'.repeat(MAX_SAFE_PLACES)}*[1-9]*`])} END`;

/** Versions differ in whether these become integers. */
const isPlainReal: Condition = (x) => `abs(${x}) < 1e18 AND (${x} <> 0 OR atan2(${x}, -1) > 0)`;

/** Newer versions read `inf` as a number. */
const beginsWithNoNumber: Condition = (x) => `${x} = '' OR (${x} GLOB '[A-Za-z]*' AND ${x} NOT LIKE 'inf%')`;

/** The ranges are the visible ASCII characters that no number has. A date has a minus after a digit. */
const isShortDecimalOrNoNumber: Condition = (x) =>
  `${isOneOf(x, ['*[!-*,/:-DF-df-~]*', '*[0-9]-*'])} OR ${x} NOT GLOB '*[0-9]*' OR (${isShortDecimal(x)})`;

export const ANY: Domain = { outside: '' };

/** For operations that work on the bytes of an operand's text. */
export const BYTES: Domain = { outside: 'the text of a REAL', real: printsAlike };

/** Versions count stray continuation bytes differently. `instr` never counts one, and `length` counts some. */
const isPlainText: Condition = (x) =>
  `${hasNoNul(x)} AND instr('a' || ${x} || char(0), char(0)) = length(${x}) + 2`;

/** For operations that decode characters. */
export const CHARACTERS: Domain = {
  outside: 'the text of a REAL or a blob, or text with a NUL or invalid characters',
  real: printsAlike,
  text: isPlainText,
  blob: NONE,
};

export const CHARACTERS_OR_BLOB: Domain = {
  outside: CHARACTERS.outside,
  real: printsAlike,
  text: isPlainText,
};

/** For LIKE and GLOB, which in libSQL take U+FFFE and U+FFFF for U+FFFD. */
export const MATCHED: Domain = {
  ...CHARACTERS,
  text: (x) => `${isPlainText(x)} AND instr(${x}, char(0xfffe)) + instr(${x}, char(0xffff)) = 0`,
};

export const NUMBER: Domain = {
  outside: 'a number that is read from text',
  text: (x) => `(${isShortDecimal(x)}) OR ${beginsWithNoNumber(x)}`,
  blob: NONE,
};

/** For a cast to an integer, which reads no fraction from text. */
export const WHOLE_NUMBER: Domain = { outside: NUMBER.outside, blob: NONE };

/** For the affinity of a numeric column, which converts text only if all of it is a number. */
export const NUMBER_OR_TEXT: Domain = { outside: NUMBER.outside, text: isShortDecimalOrNoNumber };

/** For a value that a numeric column stores. */
export const STORED_NUMBER: Domain = {
  outside: 'a number that is read from text, or an extreme REAL',
  real: isPlainReal,
  text: (x) => `(${isShortDecimalOrNoNumber(x)}) AND (${x} NOT GLOB '-*' OR ${x} GLOB '*[1-9]*')`,
};

/** libSQL cuts a position to 32 bits. */
export const POSITION: Domain = {
  outside: 'a position that is no small integer',
  integer: (x) => `${x} BETWEEN -1e8 AND 1e8`,
  real: NONE,
  text: NONE,
  blob: NONE,
};

const DAY = `${TWO_DIGITS}${TWO_DIGITS}-${TWO_DIGITS}-${TWO_DIGITS}`;
const MINUTE = '[0-2][0-9]:[0-5][0-9]';
const OFFSET = `[-+]${MINUTE}`;

/** Versions differ in what they make of 31 February and of 24:00. */
const isTimestamp: Condition = (x) =>
  `${isOneOf(x, [DAY, `${DAY}[ T]${MINUTE}*`])} AND date(substr(${x}, 1, 10), '+0 days') = substr(${x}, 1, 10)
     AND substr(${x}, 12, 2) < '24' AND ${x} >= '0001'`;

/** Text that is certainly no time gives NULL in both. */
export const TIME: Domain = {
  outside: 'a time that is invalid or has an unusual form',
  text: (x) =>
    `${hasNoNul(x)} AND CASE
       WHEN ${isTimestamp(x)} OR (${x} GLOB '${MINUTE}*' AND substr(${x}, 1, 2) < '24') THEN julianday(${x}) NOT NULL
       WHEN ${isShortDecimal(x)} THEN 1
       ELSE julianday(${x}) ISNULL AND (${x} NOT GLOB '*[0-9]*' OR ${x} GLOB '*[/,A-DF-SU-Ya-df-y]*') END`,
  blob: NONE,
};

/** Our SQLite cuts such a fraction to .999, and libSQL rounds it up. */
export const endsASecond: Condition = (x) =>
  `typeof(${x}) = 'text' AND ${isOneOf(x, ['*:??.999[5-9]*', '*:??.9994999*'])}`;

/** `date`, `time` and `datetime` print the fields of such a timestamp as they are. */
export const keepsItsFields: Condition = (x) =>
  `${x} GLOB '${DAY}*' AND NOT ${isOneOf(x, [`*${OFFSET}*`, '*23:59:59*'])}`;

const UNITS = ['second', 'minute', 'hour', 'day', 'month', 'year'].flatMap((unit) => [
  `' ${unit}'`,
  `' ${unit}s'`,
]);

export const MODIFIER: Domain = {
  outside: 'a modifier of a time',
  integer: NONE,
  real: NONE,
  text: (x) =>
    `lower(${x}) IN ('unixepoch', 'start of day', 'start of month', 'start of year') OR ${x} GLOB 'weekday [0-6]'
       OR (${isOneOf(x, ['[0-9]*', '[-+][0-9]*'])} AND ltrim(substr(${x}, 2), '0123456789') IN (${UNITS.join(', ')})
         AND length(${x}) < 16)`,
  blob: NONE,
};

export const TIME_FORMAT: Domain = {
  outside: 'a format of strftime()',
  real: NONE,
  text: (x) =>
    `${hasNoNul(x)} AND NOT ${isOneOf(`replace(${x}, '%%', '')`, ['*%[^deFHIjklmMpPRsSTuwWY]*', '*%'])}`,
  blob: NONE,
};

/** A short blob can be both JSON text and JSONB, and versions differ in which they take it for. */
const isJsonBlob: Condition = (x) =>
  `CASE WHEN json_valid(${x}, 8) THEN instr(${x}, x'5c') = 0 OR jsonb(json(${x})) = ${x}
     ELSE length(${x}) > 8 AND substr(${x}, 1, 1) IN (x'5b', x'7b') AND ${hasNoNul(x)} AND json_valid(CAST(${x} AS TEXT)) END`;

export const DOCUMENT: Domain = {
  outside: 'a document that is not standard JSON',
  real: NONE,
  text: (x) => `json_valid(${x}) AND ${hasNoNul(x)}`,
  blob: isJsonBlob,
};

export const MAYBE_DOCUMENT: Domain = { outside: DOCUMENT.outside, real: NONE, blob: isJsonBlob };

/** libSQL has no escapes in a path, and cuts a position to 32 bits. */
const isPath: Condition = (x) =>
  `${hasNoNul(x)} AND ${x} GLOB '$*' AND NOT ${isOneOf(x, ['*\\*', `*[[]*${'[0-9]'.repeat(9)}*`])}`;

export const PATH: Domain = {
  outside: 'an unusual JSON path',
  integer: NONE,
  real: NONE,
  text: isPath,
  blob: NONE,
};

/** For `->` and `->>`. libSQL reads `'a.b'` as two labels and `'1'` as a position, and has no negative positions. */
export const PATH_OR_LABEL: Domain = {
  ...PATH,
  integer: (x) => `${x} BETWEEN 0 AND 1e8`,
  text: (x) => `(${isPath(x)}) OR (${hasNoNul(x)} AND ${x} GLOB '[^0-9$]*' AND ${x} NOT GLOB '*[.["\\]*')`,
};

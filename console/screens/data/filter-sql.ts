/** A filter of the Data screen, and the condition that selects its rows. */
import type { Statement } from '../../api/sql.ts';
import { text } from '../../api/value.ts';
import type { TableColumn } from '../../state/schema.ts';
import { nameSql, valueSql } from './literal.ts';
import { isTextType, isUntyped, typedNumber } from './typed-value.ts';

export const OPERATORS = {
  is: '=',
  'is not': '≠',
  less: '<',
  more: '>',
  'at most': '≤',
  'at least': '≥',
  contains: 'contains',
  begins: 'begins with',
  null: 'is NULL',
  'not null': 'is not NULL',
} as const;

export interface Filter {
  readonly column: string;
  readonly operator: keyof typeof OPERATORS;
  readonly value: string;
  /** What a comparison takes the value for. Without it, the column's type decides. */
  readonly as?: 'number' | 'text' | 'time' | 'blob';
}

const SIGNS = {
  is: '=',
  'is not': 'IS NOT',
  less: '<',
  more: '>',
  'at most': '<=',
  'at least': '>=',
} as const;

type Comparison = keyof typeof SIGNS;

export function isComparison(operator: Filter['operator']): operator is Comparison {
  return operator in SIGNS;
}

/** A year, a month, a day, a minute or a second. */
export const PERIOD = /^\d{4}(?:-\d\d(?:-\d\d(?:[ T]\d\d:\d\d(?::\d\d(?:\.\d+)?)?)?)?)?$/;
export const BLOB = /^x'(?:[\da-f]{2})*'$/i;
/** A larger time is in milliseconds. In seconds, it would be after the year 5000. */
const MAX_UNIX_SECONDS = 1e11;

export function filterSql(filter: Filter, columns: readonly TableColumn[]): Statement {
  const { column, operator, value } = filter;
  const name = nameSql(column);
  if (isComparison(operator))
    return comparisonSql(name, operator, filter, columns.find((known) => known.name === column)?.type ?? '');
  if (operator === 'null') return { sql: `${name} IS NULL` };
  if (operator === 'not null') return { sql: `${name} IS NOT NULL` };
  return searchSql(name, value, operator === 'begins');
}

function comparisonSql(name: string, operator: Comparison, { value, as }: Filter, type: string): Statement {
  const sign = SIGNS[operator];
  const number = typedNumber(value);
  const args = [text(value)];
  // A filter comes from the URL, so only a value of the right form becomes part of the SQL.
  if (as === 'blob' && BLOB.test(value)) return { sql: `${name} ${sign} ${value}` };
  if (as === 'time' && PERIOD.test(value)) return { sql: timeSql(name, operator, value) };
  if (as === 'number' && number !== null) {
    // The cast equals a text only if that is a number.
    const cast = `CAST(${name} AS NUMERIC)`;
    if (operator === 'is not')
      return { sql: `(${cast} = ${name} AND ${cast} = ${valueSql(number)}) IS NOT 1` };
    return { sql: `${cast} = ${name} AND ${cast} ${sign} ${valueSql(number)}` };
  }
  // In a column without a type, 90210 finds both the number and the text.
  if (as !== 'text' && number !== null && isUntyped(type) && !isTextType(type)) {
    if (operator === 'is') return { sql: `${name} IN (?, ${valueSql(number)})`, args };
    return { sql: `${name} ${sign} iif(typeof(${name}) = 'text', ?, ${valueSql(number)})`, args };
  }
  if (operator === 'is' || operator === 'is not') return { sql: `${name} ${sign} ?`, args };
  // SQLite sorts all numbers before all texts, so each would be less than any text.
  const isNumeric = number !== null && !isTextType(type) && !isUntyped(type);
  const types = isNumeric ? "'integer', 'real'" : "'text'";
  return { sql: `${name} ${sign} ? AND typeof(${name}) IN (${types})`, args };
}

/** Compares with a whole period. A time is stored as ISO text, as a Julian day, or as Unix time. */
function timeSql(name: string, operator: Comparison, period: string): string {
  const start = period.replace('T', ' ');
  // Neither bound looks like a number, which SQLite would convert it to.
  const [from, to] = [`'${start}${start.includes('-') ? '' : '-'}'`, `'${start}~'`];
  const within = (time: string): string =>
    ({
      is: `${time} >= ${from} AND ${time} < ${to}`,
      'is not': `(${time} < ${from} OR ${time} >= ${to})`,
      less: `${time} < ${from}`,
      more: `${time} >= ${to}`,
      'at most': `${time} < ${to}`,
      'at least': `${time} >= ${from}`,
    })[operator];
  const ofText = start.includes(' ') ? `replace(${name}, 'T', ' ')` : name;
  const ofNumber = `datetime(iif(abs(${name} + 0.0) > ${MAX_UNIX_SECONDS}, ${name} / 1000.0, ${name}), 'auto', 'subsec')`;
  const isText = `${name} >= '' AND ${name} GLOB '[0-9][0-9][0-9][0-9]-*'`;
  const condition = `(${isText} AND ${within(ofText)} OR ${name} < '' AND ${within(ofNumber)})`;
  return operator === 'is not' ? `(${condition} OR ${name} IS NULL)` : condition;
}

/** LIKE ignores the case of ASCII letters only, so other text is searched with each letter's cases. */
function searchSql(name: string, value: string, isAtStart: boolean): Statement {
  if (/^\p{ASCII}*$/u.test(value)) {
    const pattern = `${isAtStart ? '' : '%'}${value.replace(/[\\%_]/g, '\\$&')}%`;
    return { sql: `${name} LIKE ? ESCAPE '\\'`, args: [text(pattern)] };
  }
  const spellings = [...new Set([value, value.normalize('NFC'), value.normalize('NFD')])];
  return {
    sql: `(${spellings.map(() => `${name} GLOB ?`).join(' OR ')})`,
    args: spellings.map((letters) =>
      text(`${isAtStart ? '' : '*'}${Array.from(letters, casesOf).join('')}*`),
    ),
  };
}

function casesOf(letter: string): string {
  const upper = letter.toUpperCase();
  // Greek has another small sigma for the end of a word.
  const all = [letter, letter.toLowerCase(), upper, upper.toLowerCase(), ...(upper === 'Σ' ? ['ς'] : [])];
  const cases = new Set(all.filter((one) => [...one].length === 1));
  return cases.size > 1 || '*?['.includes(letter) ? `[${[...cases].join('')}]` : letter;
}

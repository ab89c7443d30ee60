/**
 * The operators and functions that an index may use in a file for libSQL, and the operands with which it may use them.
 *
 * Invariant: for operands in their domains that also meet the entry's condition, libSQL computes the same value as our
 * SQLite. allow-list.test.ts compares every entry, so run it after a change of either library.
 */
import {
  ANY,
  BYTES,
  CHARACTERS,
  CHARACTERS_OR_BLOB,
  DOCUMENT,
  type Domain,
  endsASecond,
  isShortDecimal,
  keepsItsFields,
  MATCHED,
  MAYBE_DOCUMENT,
  MODIFIER,
  NUMBER,
  PATH,
  PATH_OR_LABEL,
  POSITION,
  STORED_NUMBER,
  TIME,
  TIME_FORMAT,
  type ValueType,
  WHOLE_NUMBER,
} from './domains.ts';
import type { TypeAffinity } from './expression.ts';

/** What the operands must meet together. */
interface JointCondition {
  /** Describes operands that do not meet it. */
  readonly outside: string;
  /** Takes the operands' SQL. */
  readonly of: (operands: readonly string[]) => string;
}

export interface Entry {
  /** The domain of each operand. The last one also applies to all further operands. */
  readonly domains: readonly Domain[];
  readonly count: readonly [least: number, most: number];
  /** The types of its result besides NULL. `operand` means that the result is one of the operands. */
  readonly result: readonly ValueType[] | 'operand';
  /** Set if the result has an affinity in comparisons. */
  readonly affinity?: TypeAffinity;
  /** True if it compares operands, which converts them by the others' affinities. */
  readonly compares?: boolean;
  readonly condition?: JointCondition;
}

/** libSQL's limit. */
const MAX_ARGUMENTS = 127;
const MANY = Number.POSITIVE_INFINITY;

const INTEGER = ['integer'] as const;
const REAL = ['real'] as const;
const TEXT = ['text'] as const;
const NUMERIC = ['integer', 'real'] as const;

function takes(domains: readonly Domain[], result: Entry['result'], more: Partial<Entry> = {}): Entry {
  return { domains, count: [domains.length, domains.length], result, ...more };
}

function each(names: string, entry: Entry): (readonly [string, Entry])[] {
  return names.split(', ').map((name) => [name, entry]);
}

/** `first` is the place of the time among the operands. */
function timeFunction(name: string, result: Entry['result'], first = 0): readonly [string, Entry] {
  const of = (operands: readonly string[]): string => {
    const [time = '', ...modifiers] = operands.slice(first);
    const later = operands.toSpliced(first + 1, 0, "'+0.001 seconds'");
    const conditions = [`NOT (${endsASecond(time)})`, `${name}(${operands}) IS ${name}(${later})`];
    if (/^(?:date|time|datetime)$/.test(name) && modifiers.length === 0)
      conditions.push(keepsItsFields(time));
    return `(${conditions.join(' OR ')}) AND ${staysInRange(time, modifiers)}`;
  };
  const domains = [...(first > 0 ? [TIME_FORMAT] : []), TIME, MODIFIER];
  const condition = { outside: "a time outside the years 1 to 9999, or in a second's last millisecond", of };
  return [`${name}()`, { domains, count: [first + 1, MAX_ARGUMENTS], result, condition }];
}

/** True if the time is in the years 1 to 9999 after each modifier, or is no time at all. */
function staysInRange(time: string, modifiers: readonly string[]): string {
  if (modifiers.length === 0) return `coalesce(date(${time}) >= '0001', 1)`;
  const after = (count: number): string => `date(${[time, ...modifiers.slice(0, count)]})`;
  return modifiers.map((_, at) => `coalesce(${after(at + 1)} >= '0001', ${after(at)} ISNULL)`).join(' AND ');
}

/** libSQL reads a number in a document as it reads one in text, and prints some of JSONB's strings in another way. */
const EXTRACTED: JointCondition = {
  outside: 'a JSON number with more than 3 decimal places or 15 digits, or JSON text from JSONB',
  of: ([document, path]) => {
    const json = `(${document} -> ${path})`;
    return `CASE WHEN ${json} GLOB '[-0-9]*' THEN ${isShortDecimal(json)}
      WHEN ${json} GLOB '[[{]*' THEN ${isFromText(document)} ELSE 1 END`;
  },
};

const PRINTED: JointCondition = {
  outside: 'JSON text from JSONB',
  of: ([document]) => isFromText(document),
};

function isFromText(document = ''): string {
  return `(typeof(${document}) <> 'blob' OR NOT json_valid(${document}, 8) OR jsonb(json(${document})) = ${document})`;
}

/** libSQL writes no separator after empty text at the start. */
const NO_EMPTY_PART: JointCondition = {
  outside: 'empty text in concat_ws()',
  of: ([, ...parts]) => parts.map((part) => `octet_length(${part}) IS NOT 0`).join(' AND '),
};

/** With an empty pattern, libSQL returns a number as a number. */
const HAS_PATTERN: JointCondition = {
  outside: 'replace() of empty text',
  of: ([, pattern]) => `octet_length(${pattern}) IS NOT 0`,
};

/** Older versions add a half and cut, which rounds the largest value below a half up. */
const NOT_NEAR_HALF: JointCondition = {
  outside: 'round() of an extreme value',
  of: ([x]) =>
    `${x} ISNULL OR (abs(${x} + 0.0) < 1e15 AND (abs(${x} + 0.0) >= 0.5 OR abs(${x} + 0.0) + 0.5 < 1))`,
};

export const ALLOW_LIST: ReadonlyMap<string, Entry> = new Map([
  ...each('=, <>, <, <=, >, >=, IS', takes([ANY, ANY], INTEGER, { compares: true })),
  ['BETWEEN', takes([ANY, ANY, ANY], INTEGER, { compares: true })],
  ['IN', takes([ANY], INTEGER, { compares: true, count: [1, MANY] })],
  ['ISNULL', takes([ANY], INTEGER)],
  ...each('AND, OR', takes([NUMBER, NUMBER], INTEGER)),
  ...each('NOT, IS TRUE', takes([NUMBER], INTEGER)),
  ...each('COLLATE BINARY, COLLATE NOCASE, COLLATE RTRIM, unary +', takes([ANY], 'operand')),

  // doubts.ts gives the conditions of these the domain NUMBER.
  ['CASE WHEN', takes([ANY], 'operand', { count: [2, MANY] })],
  ['iif()', takes([ANY], 'operand', { count: [3, 3] })],
  ['CASE', takes([ANY], 'operand', { compares: true, count: [3, MANY] })],
  ...each('coalesce(), min(), max()', takes([ANY], 'operand', { count: [2, MAX_ARGUMENTS] })),
  ...each('ifnull(), nullif()', takes([ANY, ANY], 'operand')),
  ['typeof()', takes([ANY], TEXT)],

  ...each('+, -, *, /, %', takes([NUMBER, NUMBER], NUMERIC)),
  ...each('&, |, <<, >>', takes([NUMBER, NUMBER], INTEGER)),
  ...each('unary -, abs()', takes([NUMBER], NUMERIC)),
  ['unary ~', takes([NUMBER], INTEGER)],
  ['round()', takes([NUMBER], REAL, { condition: NOT_NEAR_HALF })],

  ['CAST AS INTEGER', takes([WHOLE_NUMBER], INTEGER, { affinity: 'integer' })],
  ['CAST AS REAL', takes([NUMBER], REAL, { affinity: 'real' })],
  ['CAST AS NUMERIC', takes([NUMBER], NUMERIC, { affinity: 'numeric' })],
  ['CAST AS TEXT', takes([BYTES], TEXT, { affinity: 'text' })],
  ['CAST AS BLOB', takes([BYTES], ['blob'])],

  ['||', takes([BYTES, BYTES], TEXT)],
  ...each('lower(), upper(), hex()', takes([BYTES], TEXT)),
  ['octet_length()', takes([BYTES], INTEGER)],
  ['length()', takes([CHARACTERS_OR_BLOB], INTEGER)],
  ...each('trim(), ltrim(), rtrim()', takes([BYTES, CHARACTERS], TEXT, { count: [1, 2] })),
  ...each('substr(), substring()', takes([CHARACTERS, POSITION], TEXT, { count: [2, 3] })),
  ['replace()', takes([CHARACTERS, CHARACTERS, CHARACTERS], TEXT, { condition: HAS_PATTERN })],
  ['instr()', takes([CHARACTERS, CHARACTERS], INTEGER)],
  ...each('LIKE, GLOB, like(), glob()', takes([MATCHED, MATCHED], INTEGER)),
  ['LIKE ESCAPE', takes([MATCHED, MATCHED, MATCHED], INTEGER)],
  ['concat()', takes([CHARACTERS], TEXT, { count: [1, MAX_ARGUMENTS] })],
  ['concat_ws()', takes([CHARACTERS], TEXT, { count: [2, MAX_ARGUMENTS], condition: NO_EMPTY_PART })],

  timeFunction('date', TEXT),
  timeFunction('time', TEXT),
  timeFunction('datetime', TEXT),
  timeFunction('julianday', REAL),
  timeFunction('unixepoch', INTEGER),
  timeFunction('strftime', TEXT, 1),

  ['->>', takes([DOCUMENT, PATH_OR_LABEL], ['text', ...NUMERIC], { condition: EXTRACTED })],
  ['json_extract()', takes([DOCUMENT, PATH], ['text', ...NUMERIC], { condition: EXTRACTED })],
  ['->', takes([DOCUMENT, PATH_OR_LABEL], TEXT, { condition: PRINTED })],
  ['json()', takes([DOCUMENT], TEXT, { condition: PRINTED })],
  ['json_type()', takes([DOCUMENT, PATH], TEXT, { count: [1, 2] })],
  ['json_array_length()', takes([DOCUMENT, PATH], INTEGER, { count: [1, 2] })],
  ['json_valid()', takes([MAYBE_DOCUMENT], INTEGER)],
]);

/** The values that a generated column of each affinity converts alike. */
export const COLUMN_DOMAINS: Readonly<Record<TypeAffinity, Domain>> = {
  text: BYTES,
  numeric: STORED_NUMBER,
  integer: STORED_NUMBER,
  real: STORED_NUMBER,
  blob: ANY,
};

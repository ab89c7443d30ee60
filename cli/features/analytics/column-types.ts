/**
 * Chooses the DuckDB type of a column from the kinds of values that it holds, and converts between those types.
 *
 * Invariant: every value, with its SQLite storage class, can be recovered from the stored value and the column's kinds.
 */

import { affinityOf } from '../../../compute-node/engine/worker/sqlite/table-layout.ts';
import type { ChangeValue } from '../../../compute-node/features/changes/format/events.ts';
import type { ColumnRules } from './column-rules.ts';

/** `rawText` is text that is not UTF-8, which DuckDB's VARCHAR cannot hold. */
export type Value = null | bigint | number | string | Uint8Array | { readonly rawText: Uint8Array };

interface ColumnContents {
  readonly declaredType: string;
  /** The kinds of values in the column, as a set of bits. It may include kinds that have been deleted since. */
  readonly kinds: number;
}

export interface ColumnLayout extends ColumnContents, ColumnRules {
  readonly name: string;
}

/** A DOUBLE holds a SMALL_INTEGER exactly, but could not tell it from a WHOLE_REAL. */
export const SMALL_INTEGER = 1;
export const LARGE_INTEGER = 2;
export const WHOLE_REAL = 4;
export const OTHER_REAL = 8;
export const TEXT = 16;
export const BLOB = 32;
export const RAW_TEXT = 64;
const MAX_SMALL = BigInt(Number.MAX_SAFE_INTEGER);
export const NUMBERS = SMALL_INTEGER | LARGE_INTEGER | WHOLE_REAL | OTHER_REAL;

/** The plain type that holds each storage class. */
export const CLASS_TYPES = {
  integer: 'BIGINT',
  real: 'DOUBLE',
  text: 'VARCHAR',
  blob: 'BLOB',
  raw_text: 'BLOB',
} as const;
export type StorageClass = keyof typeof CLASS_TYPES;

/** For each storage class, an SQL expression that is the value if it has that class, and otherwise NULL. */
export type ValueSql = Partial<Record<StorageClass, string>>;

/**
 * A union has one member for all numbers, because DuckDB compares members before values. This struct holds numbers
 * that fit neither plain type. It sorts by value, and DuckDB refuses to compare it with a plain number.
 */
const ANY_NUMBER = 'STRUCT(approximate DOUBLE, "integer" BIGINT)';
type NumberType = 'BIGINT' | 'DOUBLE' | typeof ANY_NUMBER;
export type ColumnType = 'BIGINT' | 'DOUBLE' | 'VARCHAR' | 'BLOB' | 'UNION';

function numberTypeOf(kinds: number): NumberType {
  const holdsOnly = (allowed: number): boolean => (kinds & NUMBERS & ~allowed) === 0;
  if (holdsOnly(SMALL_INTEGER | LARGE_INTEGER)) return 'BIGINT';
  return holdsOnly(WHOLE_REAL | OTHER_REAL) || holdsOnly(SMALL_INTEGER | OTHER_REAL) ? 'DOUBLE' : ANY_NUMBER;
}

export function typeOf({ kinds, declaredType }: ColumnContents): ColumnType {
  if (kinds === 0) return typeOfNulls(declaredType);
  if (kinds === TEXT) return 'VARCHAR';
  if (kinds === BLOB) return 'BLOB';
  const numberType = numberTypeOf(kinds);
  return (kinds & ~NUMBERS) !== 0 || numberType === ANY_NUMBER ? 'UNION' : numberType;
}

function typeOfNulls(declaredType: string): ColumnType {
  if (/INT|BOOL/i.test(declaredType)) return 'BIGINT';
  if (/BLOB/i.test(declaredType)) return 'BLOB';
  return /REAL|FLOA|DOUB|NUM|DEC/i.test(declaredType) ? 'DOUBLE' : 'VARCHAR';
}

export function typeSql(column: ColumnContents): string {
  const type = typeOf(column);
  return type === 'UNION'
    ? `UNION(number ${numberTypeOf(column.kinds)}, text VARCHAR, blob BLOB, raw_text BLOB)`
    : type;
}

/** Returns true if the column's type is wider than one storage class needs. */
export function isWide(column: ColumnContents): boolean {
  const type = typeOf(column);
  return type === 'UNION' || (type === 'DOUBLE' && (column.kinds & SMALL_INTEGER) !== 0);
}

const CLASSES = [
  { name: 'integer', kinds: SMALL_INTEGER | LARGE_INTEGER, plural: 'integers' },
  { name: 'real', kinds: WHOLE_REAL | OTHER_REAL, plural: 'reals' },
  { name: 'text', kinds: TEXT, plural: 'text' },
  { name: 'blob', kinds: BLOB, plural: 'blobs' },
  { name: 'raw_text', kinds: RAW_TEXT, plural: 'text that is not UTF-8' },
] as const;

export function classesOf(column: ColumnContents): StorageClass[] {
  return CLASSES.filter(({ kinds }) => kinds & column.kinds).map(({ name }) => name);
}

/** Names the storage classes in a column, such as "integers and text". */
export function kindsText(column: ColumnContents): string {
  const names = CLASSES.filter(({ kinds }) => kinds & column.kinds).map(({ plural }) => plural);
  return names.length === 0 ? 'only NULL' : new Intl.ListFormat('en-GB').format(names);
}

/** Returns a function that reads the stream's values of a column. */
export function decoderOf(declaredType: string): (value: ChangeValue) => Value {
  // JSON.parse loses the difference between 5 and 5.0. Only a REAL column has the latter as a plain number.
  const isReal = affinityOf(declaredType, false) === 'real';
  return (value) => {
    if (typeof value === 'number') return isReal || !Number.isSafeInteger(value) ? value : BigInt(value);
    if (typeof value === 'string' || value === null) return value;
    if ('integer' in value) return BigInt(value.integer);
    if ('real' in value) return Number(value.real);
    return 'blob' in value
      ? Buffer.from(value.blob, 'base64')
      : { rawText: Buffer.from(value.text, 'base64') };
  };
}

export function kindOf(value: Value): number {
  if (typeof value === 'bigint')
    return value <= MAX_SMALL && value >= -MAX_SMALL ? SMALL_INTEGER : LARGE_INTEGER;
  if (typeof value === 'string') return TEXT;
  if (typeof value === 'number') return Number.isSafeInteger(value) ? WHOLE_REAL : OTHER_REAL;
  if (value === null) return 0;
  return value instanceof Uint8Array ? BLOB : RAW_TEXT;
}

export function classOf(
  value: Exclude<Value, null>,
): readonly [StorageClass, bigint | number | string | Uint8Array] {
  if (typeof value === 'bigint') return ['integer', value];
  if (typeof value === 'number') return ['real', value];
  if (typeof value === 'string') return ['text', value];
  return value instanceof Uint8Array ? ['blob', value] : ['raw_text', value.rawText];
}

/** Returns a text that only equal keys share. */
export function textOfKey(key: readonly Value[]): string {
  const parts = key.map((value) => {
    const [name, plain] = value === null ? [] : classOf(value);
    return `${name} ${plain instanceof Uint8Array ? plain.toHex() : plain}`;
  });
  return JSON.stringify(parts);
}

const isSmall = (number: string): string => `${number} BETWEEN -${MAX_SMALL} AND ${MAX_SMALL}`;
const isWhole = (real: string): string => `(${real} = trunc(${real}) AND ${isSmall(real)})`;

/** Reads the stored column `name`. */
export function storedSql(name: string, column: ColumnContents): ValueSql {
  const { kinds } = column;
  if (kinds === 0) return {};
  if (kinds === TEXT) return { text: name };
  if (kinds === BLOB) return { blob: name };
  if (typeOf(column) !== 'UNION') return storedNumberSql(name, kinds);
  const others = { text: `${name}.text`, blob: `${name}.blob`, raw_text: `${name}.raw_text` };
  return { ...storedNumberSql(`${name}.number`, kinds), ...others };
}

function storedNumberSql(name: string, kinds: number): ValueSql {
  const type = numberTypeOf(kinds);
  if (type === 'BIGINT') return { integer: name };
  if (type === ANY_NUMBER)
    return { integer: `${name}.integer`, real: `if(${name}.integer IS NULL, ${name}.approximate, NULL)` };
  if ((kinds & SMALL_INTEGER) === 0) return { real: name };
  return {
    integer: `if(${isWhole(name)}, ${name}, NULL)::BIGINT`,
    real: `if(${isWhole(name)}, NULL, ${name})`,
  };
}

export function constantSql(value: Value): ValueSql {
  if (value === null) return {};
  const [name, plain] = classOf(value);
  if (typeof plain === 'bigint') return { integer: `'${plain}'::BIGINT` };
  if (typeof plain === 'number') return { real: `'${Object.is(plain, -0) ? '-0' : plain}'::DOUBLE` };
  const bytes = `unhex('${Buffer.from(plain).toString('hex')}')`;
  return { [name]: name === 'text' ? `decode(${bytes})` : bytes };
}

/** Returns an expression of the column's type for values that fit it. */
export function convertedSql(value: ValueSql, column: ColumnContents): string {
  const {
    integer = 'NULL::BIGINT',
    real = 'NULL::DOUBLE',
    text = 'NULL::VARCHAR',
    blob = 'NULL::BLOB',
  } = value;
  const double = `coalesce(${real}, (${integer})::DOUBLE)`;
  const anyNumber = `if(${double} IS NULL, NULL, {approximate: ${double}, "integer": ${integer}})`;
  const byType = { BIGINT: integer, DOUBLE: double, VARCHAR: text, BLOB: blob, [ANY_NUMBER]: anyNumber };
  const type = typeOf(column);
  if (type !== 'UNION') return byType[type];
  const members = {
    number: byType[numberTypeOf(column.kinds)],
    text,
    blob,
    raw_text: value.raw_text ?? 'NULL::BLOB',
  };
  const cases = Object.entries(members).map(
    ([name, sql]) => `WHEN (${sql}) IS NOT NULL THEN union_value(${name} := ${sql})::${typeSql(column)}`,
  );
  return `CASE ${cases.join(' ')} END`;
}

/** Returns an aggregate that finds the kinds of the values. */
export function kindsSql({ integer = 'NULL', real = 'NULL', text, blob, raw_text }: ValueSql): string {
  const has = (sql = 'NULL'): string => `(${sql}) IS NOT NULL`;
  return `coalesce(bit_or(CASE
    WHEN ${isSmall(`(${integer})`)} THEN ${SMALL_INTEGER} WHEN ${has(integer)} THEN ${LARGE_INTEGER}
    WHEN ${isWhole(`(${real})`)} THEN ${WHOLE_REAL} WHEN ${has(real)} THEN ${OTHER_REAL}
    WHEN ${has(text)} THEN ${TEXT} WHEN ${has(blob)} THEN ${BLOB} WHEN ${has(raw_text)} THEN ${RAW_TEXT} END), 0)`;
}

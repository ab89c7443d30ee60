/**
 * Chooses the DuckDB type of a column from the kinds of values that it holds, and converts between those types.
 *
 * Invariant: every value, with its SQLite storage class, can be recovered from the stored value and the column's kinds.
 */
import type { DuckDBAppender } from '@duckdb/node-api';
import type { ChangeValue } from '../../compute-node/changes/format/events.ts';
import { affinityOf } from '../../compute-node/engine/worker/sqlite/table-layout.ts';
import { duckdb } from './duckdb.ts';

/** `rawText` is text that is not UTF-8, which DuckDB's VARCHAR cannot hold. */
export type Value = null | bigint | number | string | Uint8Array | { readonly rawText: Uint8Array };

export interface ColumnLayout {
  readonly name: string;
  readonly declaredType: string;
  /** The kinds of values in the column, as a set of bits. It may include kinds that have been deleted since. */
  readonly kinds: number;
}

/** A DOUBLE holds a SMALL_INTEGER exactly, but could not tell it from a WHOLE_REAL. */
const SMALL_INTEGER = 1;
const LARGE_INTEGER = 2;
const WHOLE_REAL = 4;
const OTHER_REAL = 8;
const TEXT = 16;
const BLOB = 32;
const RAW_TEXT = 64;
const MAX_SMALL = BigInt(Number.MAX_SAFE_INTEGER);

const MEMBERS = {
  integer: 'BIGINT',
  real: 'DOUBLE',
  text: 'VARCHAR',
  blob: 'BLOB',
  raw_text: 'BLOB',
} as const;
type Member = keyof typeof MEMBERS;
const MEMBER_NAMES = Object.keys(MEMBERS) as Member[];
/** For each storage class, an SQL expression that is the value if it has that class, and otherwise NULL. */
export type ValueSql = Partial<Record<Member, string>>;

export type ColumnType = 'BIGINT' | 'DOUBLE' | 'VARCHAR' | 'BLOB' | 'UNION';
const UNION_SQL = `UNION(${MEMBER_NAMES.map((member) => `"${member}" ${MEMBERS[member]}`).join(', ')})`;

export function typeOf({ kinds, declaredType }: ColumnLayout): ColumnType {
  const holdsOnly = (allowed: number): boolean => (kinds & ~allowed) === 0;
  if (kinds === 0) return typeOfNulls(declaredType);
  if (holdsOnly(SMALL_INTEGER | LARGE_INTEGER)) return 'BIGINT';
  if (holdsOnly(WHOLE_REAL | OTHER_REAL) || holdsOnly(SMALL_INTEGER | OTHER_REAL)) return 'DOUBLE';
  if (kinds === TEXT) return 'VARCHAR';
  return kinds === BLOB ? 'BLOB' : 'UNION';
}

function typeOfNulls(declaredType: string): ColumnType {
  if (/INT|BOOL/i.test(declaredType)) return 'BIGINT';
  if (/BLOB/i.test(declaredType)) return 'BLOB';
  return /REAL|FLOA|DOUB|NUM|DEC/i.test(declaredType) ? 'DOUBLE' : 'VARCHAR';
}

export function typeSql(column: ColumnLayout): string {
  const type = typeOf(column);
  return type === 'UNION' ? UNION_SQL : type;
}

/** Returns true if the column's type is wider than one storage class needs. */
export function isWide(column: ColumnLayout): boolean {
  const type = typeOf(column);
  return type === 'UNION' || (type === 'DOUBLE' && (column.kinds & SMALL_INTEGER) !== 0);
}

/** Names the storage classes in a column, such as "integers and text". */
export function kindsText({ kinds }: ColumnLayout): string {
  const names = [
    kinds & (SMALL_INTEGER | LARGE_INTEGER) && 'integers',
    kinds & (WHOLE_REAL | OTHER_REAL) && 'reals',
    kinds & TEXT && 'text',
    kinds & BLOB && 'blobs',
    kinds & RAW_TEXT && 'text that is not UTF-8',
  ].filter((name) => name !== 0);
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

function memberOf(value: Exclude<Value, null>): readonly [Member, bigint | number | string | Uint8Array] {
  if (typeof value === 'bigint') return ['integer', value];
  if (typeof value === 'number') return ['real', value];
  if (typeof value === 'string') return ['text', value];
  return value instanceof Uint8Array ? ['blob', value] : ['raw_text', value.rawText];
}

/** Returns a text that only equal keys share. */
export function textOfKey(key: readonly Value[]): string {
  const parts = key.map((value) => {
    const [member, plain] = value === null ? [] : memberOf(value);
    return `${member} ${plain instanceof Uint8Array ? Buffer.from(plain).toString('hex') : plain}`;
  });
  return JSON.stringify(parts);
}

/** Appends a value that fits the type. */
export function append(appender: DuckDBAppender, index: number, type: ColumnType, value: Value): void {
  if (value === null) appender.appendNull();
  else if (type === 'BIGINT') appender.appendBigInt(value as bigint);
  else if (type === 'VARCHAR') appender.appendVarchar(value as string);
  else if (type === 'DOUBLE') appender.appendDouble(Number(value));
  else if (type === 'BLOB') appender.appendBlob(value as Uint8Array);
  else {
    const { blobValue, unionValue } = duckdb();
    const [member, plain] = memberOf(value);
    const tagged = unionValue(member, plain instanceof Uint8Array ? blobValue(plain) : plain);
    appender.appendValue(tagged, appender.columnType(index));
  }
}

const isSmall = (number: string): string => `${number} BETWEEN -${MAX_SMALL} AND ${MAX_SMALL}`;
const isWhole = (real: string): string => `(${real} = trunc(${real}) AND ${isSmall(real)})`;

/** Reads the stored column `name`. */
export function storedSql(name: string, column: ColumnLayout): ValueSql {
  const type = typeOf(column);
  if (column.kinds === 0) return {};
  if (type === 'UNION')
    return Object.fromEntries(MEMBER_NAMES.map((member) => [member, `${name}."${member}"`]));
  if (!isWide(column)) return { [MEMBER_NAMES.find((member) => MEMBERS[member] === type) as Member]: name };
  return {
    integer: `CASE WHEN ${isWhole(name)} THEN ${name}::BIGINT END`,
    real: `CASE WHEN NOT ${isWhole(name)} THEN ${name} END`,
  };
}

export function constantSql(value: Value): ValueSql {
  if (value === null) return {};
  const [member, plain] = memberOf(value);
  if (typeof plain === 'bigint' || typeof plain === 'number')
    return { [member]: `'${Object.is(plain, -0) ? '-0' : plain}'::${MEMBERS[member]}` };
  const bytes = `unhex('${Buffer.from(plain).toString('hex')}')`;
  return { [member]: member === 'text' ? `decode(${bytes})` : bytes };
}

/** Returns an expression of the column's type for values that fit it. */
export function convertedSql(value: ValueSql, column: ColumnLayout): string {
  const [type, sql] = [typeOf(column), typeSql(column)];
  const fits = (member: Member): boolean =>
    type === 'UNION' || type === MEMBERS[member] || (type === 'DOUBLE' && member === 'integer');
  const cases = MEMBER_NAMES.filter((member) => value[member] !== undefined && fits(member)).map((member) => {
    const result = type === 'UNION' ? `union_value("${member}" := ${value[member]})` : `(${value[member]})`;
    return `WHEN (${value[member]}) IS NOT NULL THEN ${result}::${sql}`;
  });
  return cases.length === 0 ? `NULL::${sql}` : `CASE ${cases.join(' ')} END`;
}

/** Returns an aggregate that finds the kinds of the values. */
export function kindsSql({ integer = 'NULL', real = 'NULL', text, blob, raw_text }: ValueSql): string {
  const has = (sql = 'NULL'): string => `(${sql}) IS NOT NULL`;
  return `coalesce(bit_or(CASE
    WHEN ${isSmall(`(${integer})`)} THEN ${SMALL_INTEGER} WHEN ${has(integer)} THEN ${LARGE_INTEGER}
    WHEN ${isWhole(`(${real})`)} THEN ${WHOLE_REAL} WHEN ${has(real)} THEN ${OTHER_REAL}
    WHEN ${has(text)} THEN ${TEXT} WHEN ${has(blob)} THEN ${BLOB} WHEN ${has(raw_text)} THEN ${RAW_TEXT} END), 0)`;
}

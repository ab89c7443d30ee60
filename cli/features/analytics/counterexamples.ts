/**
 * Writes the queries that search the copy for values that DuckDB would treat differently from SQLite. Most uses need
 * none, because their types settle the question.
 *
 * A search reads whole columns. It may find a value that the statement's filters would have left out, but misses none.
 */
import type { Affinity } from '../../../compute-node/engine/worker/sqlite/table-layout.ts';
import { isInteger, isSqliteType, numberMemberOf, type PlanType, planTypeSql } from './bound-plan.ts';
import {
  CLASS_TYPES,
  LARGE_INTEGER,
  NUMBERS,
  OTHER_REAL,
  RAW_TEXT,
  type StorageClass,
  TEXT,
  type ValueSql,
  WHOLE_REAL,
} from './column-types.ts';
import { computedSource, convertedSql, type Operand, type Source } from './value-sources.ts';
import type { Comparison, ValueUse } from './value-uses.ts';

export interface Search {
  /** Its first row has one value or two, as SQL literals. It has no row if the engines agree. */
  readonly sql: string;
  readonly use: ValueUse;
  /** The sources whose values it reads. */
  readonly sources: readonly Source[];
  readonly collation: string | null;
}

/** What SQLite does to one side of a comparison before it compares bytes and numbers. */
interface Rules {
  readonly conversion: 'to-number' | 'to-text' | null;
  readonly collation: string | null;
}

const INTEGER_TEXT = String.raw`\s*[+-]?\d+\s*`;
const NUMBER_TEXT = String.raw`\s*[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?\s*`;
const NUMBER_CONSTANT = new RegExp(`^'${NUMBER_TEXT}'`);
/** A decimal with at most this many digits converts to the nearest double, and no other has that double. */
const EXACT_DIGITS = 15;
const UPPER_CASE = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ';
const CLASS_COLUMNS = Object.keys(CLASS_TYPES)
  .map((name) => `as_${name}`)
  .join(', ');
/** Writes the value in those columns for a message. */
const LITERAL = `coalesce(as_integer::VARCHAR, as_real::VARCHAR, '''' || replace(left(as_text, 60), '''', '''''') || '''',
  'x''' || left(hex(as_blob), 60) || '''', 'CAST(x''' || left(hex(as_raw_text), 60) || ''' AS TEXT)')`;

export function searchesOf(use: ValueUse): Search[] {
  if (use.kind === 'comparison') return comparisonSearches(use);
  if (use.kind === 'null') {
    const { addsNull, sources } = use.operand;
    const places = addsNull
      ? ['']
      : sources.flatMap((source) =>
          source.table === null ? [] : `${fromSql(source)} WHERE ${source.sql} IS NULL`,
        );
    return places.map((place) => ({
      sql: `SELECT 'NULL' ${place} LIMIT 1`,
      use,
      sources: (use.union ?? use.operand).sources,
      collation: null,
    }));
  }
  return use.operand.sources.flatMap((source) => {
    if (source.sql === null || ![source.type, ...source.casts].every(isSqliteType)) return [];
    const condition = use.kind === 'merge' ? changesInMerge(source) : losesOffset(source, use.type);
    if (condition === null) return [];
    const from = `SELECT ${classesSql(source.value)} ${fromSql(source)} WHERE ${condition} LIMIT 1`;
    return [
      {
        sql: `SELECT ${LITERAL} FROM (${from}) AS side(${CLASS_COLUMNS})`,
        use,
        sources: [source],
        collation: null,
      },
    ];
  });
}

/** A number may become text, as in a report whose last row is 'total'. A later comparison has its own search. */
function changesInMerge(source: Source): string | null {
  const { sql, type, casts } = source;
  if (keepsValues(source) || type.id === 'DECIMAL') return null;
  if (casts.at(-1)?.id === 'BLOB') return `${sql} IS NOT NULL`;
  const converted = convertedSql(source);
  return `${converted} IS NOT NULL AND TRY_CAST(${converted} AS ${planTypeSql(type)}) IS DISTINCT FROM ${sql}`;
}

function losesOffset({ sql, table, type }: Source, to: PlanType): string | null {
  if (table === null || type.id !== 'VARCHAR') return null;
  const inUtc = `timezone('UTC', TRY_CAST(${sql} AS TIMESTAMPTZ))`;
  const differs = `TRY_CAST(${sql} AS ${to.id}) <> TRY_CAST(${inUtc} AS ${to.id})`;
  return `CASE WHEN ${sql} LIKE '%:%+%' OR ${sql} LIKE '%:%-%' THEN ${differs} END`;
}

function comparisonSearches(use: Comparison): Search[] {
  const { left, right, isOrdered } = use;
  const sources = left === right ? left.sources : [...left.sources, ...right.sources];
  const isComparable = sources.every(({ type, casts }) => [type, ...casts].every(isSqliteType));
  // Without a column, only what both engines compute from a table's rows has an answer to compare with.
  const isShared = sources.every(({ sql }) => sql !== null) && sources.some(({ table }) => table !== null);
  if (!isComparable || !(isShared || sources.some(({ column }) => column !== null))) return [];
  if (left.sources.length === 0 || right.sources.length === 0) return [];
  // The plan does not show which side came first, so the collations of both are tried.
  const isCollated = [left, right].some(({ type }) => type.type_info?.collation);
  const declared = isCollated ? [] : [...left.collations, ...right.collations];
  const searches: Search[] = [];
  for (const collation of declared.length === 0 ? [null] : new Set(declared))
    for (const ofLeft of left.affinities)
      for (const ofRight of right.affinities) {
        const a = { conversion: conversionOf(ofLeft, ofRight), collation };
        const b = { conversion: conversionOf(ofRight, ofLeft), collation };
        if (needsNoSearch(left, a, isOrdered) && needsNoSearch(right, b, isOrdered)) continue;
        const sides = [valuesSql(left, a, sources), valuesSql(right, b, sources)];
        const sql = `WITH a AS (${sides[0]}), b AS (${left === right ? 'FROM a' : sides[1]}) ${disagreementSql(use)} LIMIT 1`;
        searches.push({ sql, use, sources, collation });
      }
  return searches;
}

/** See "Type Conversions Prior To Comparison" in https://sqlite.org/datatype3.html. */
function conversionOf(own: Affinity | null, other: Affinity | null): Rules['conversion'] {
  const isNumeric = (affinity: Affinity | null): boolean => affinity === 'numeric' || affinity === 'real';
  if (isNumeric(other) && !isNumeric(own)) return 'to-number';
  return other === 'text' && own === null ? 'to-text' : null;
}

function needsNoSearch({ sources }: Operand, { conversion, collation }: Rules, isOrdered: boolean): boolean {
  return sources.every((source) => {
    const { kinds, sql, table } = source;
    const hasText = (kinds & TEXT) !== 0;
    const isConstant = table === null && sql?.startsWith("'") === true;
    if (hasText && collation !== null) return false;
    if (hasText && conversion === 'to-number' && (!isConstant || NUMBER_CONSTANT.test(sql))) return false;
    if ((kinds & NUMBERS) !== 0 && conversion === 'to-text') return false;
    return keepsValues(source) && !(isOrdered && (kinds & RAW_TEXT) !== 0) && !hasNumberStruct(source);
  });
}

/** The struct for numbers that fit no plain type tells 5 from 5.0. */
function hasNumberStruct({ type }: Source): boolean {
  return numberMemberOf(type)?.id === 'STRUCT';
}

/** Returns true if DuckDB's types hold every value of the source as SQLite has it. */
function keepsValues({ kinds, type, casts, table, sql, value }: Source): boolean {
  if (type.id === 'VARCHAR' && sql !== null && (value.text ?? sql) !== sql) return false;
  // SQLite reads a literal with a fraction as a double. Arithmetic with decimals is DuckDB's own.
  const isLiteral = table === null && sql !== null;
  if (isLiteral && type.id === 'DECIMAL' && (type.type_info?.width ?? 0) > EXACT_DIGITS) return false;
  if (isInteger(type) && (kinds & (WHOLE_REAL | OTHER_REAL)) !== 0) return false;
  return casts.every((cast, index) => {
    const before = casts[index - 1] ?? type;
    if (cast.id !== 'UNION' && (kinds & ~NUMBERS) !== 0) return cast.id === before.id;
    const [from, to] = [numberMemberOf(before) ?? before, numberMemberOf(cast) ?? cast];
    if ((kinds & NUMBERS) === 0 || from.id === to.id) return true;
    if (to.id === 'DOUBLE') return (kinds & LARGE_INTEGER) === 0;
    return isInteger(from) && to.id !== 'BOOLEAN' && (isInteger(to) || to.id === 'DECIMAL');
  });
}

/** Finds two values whose comparison by `duck` differs from that by `lite`. */
function disagreementSql({ left, right, isOrdered }: Comparison): string {
  const pairs = 'SELECT a.literal, b.literal FROM a, b WHERE';
  if (!isOrdered)
    return `${pairs} a.duck = b.duck AND a.lite <> b.lite UNION ALL ${pairs} a.lite = b.lite AND a.duck <> b.duck`;
  if ([left, right].some(({ sources }) => sources.every(({ table, sql }) => table === null && sql !== null)))
    return `${pairs} (a.duck < b.duck) <> (a.lite < b.lite) OR (a.duck = b.duck) <> (a.lite = b.lite)`;
  // Two orders agree if they agree on all neighbours.
  return `SELECT lag(literal) OVER w, literal FROM (FROM a ${left === right ? '' : 'UNION ALL FROM b'})
    WINDOW w AS (ORDER BY duck, lite)
    QUALIFY lite < lag(lite) OVER w OR (duck = lag(duck) OVER w) <> (lite = lag(lite) OVER w)`;
}

/** Lists the distinct values of one side: `duck` as DuckDB compares them, and `lite` as SQLite does. */
function valuesSql({ sources }: Operand, rules: Rules, all: readonly Source[]): string {
  const listed = sources.flatMap((source) => (source.sql === null ? standInsFor(source, all) : [source]));
  const rowOf = (source: Source): string => `${convertedSql(source)}, ${classesSql(source.value)}`;
  const selects = listed.flatMap((source) =>
    source.table === null ? [] : `SELECT DISTINCT ${rowOf(source)} FROM ${source.table}`,
  );
  // DuckDB would take minutes to plan a union with an arm for each item of a long list.
  const constants = listed.flatMap((source) => (source.table === null ? `(${rowOf(source)})` : []));
  if (constants.length > 0) selects.push(`VALUES ${constants.join(', ')}`);
  return `SELECT duck, ${sortKeySql(rules)} AS lite, ${LITERAL} AS literal
    FROM (${selects.join(' UNION ALL ')}) AS side(duck, ${CLASS_COLUMNS}) WHERE duck IS NOT NULL`;
}

/** Values that cannot be listed are assumed to be those that come closest to the other ones. */
function standInsFor({ type, casts }: Source, all: readonly Source[]): Source[] {
  return all.flatMap(({ sql, table }) => {
    if (sql === null) return [];
    const text = `(${sql})::VARCHAR`;
    const forms =
      type.id === 'VARCHAR' ? [text, `upper(${text})`, `lower(${text})`, `${text} || ' '`] : [text];
    return forms.map((form) => ({
      ...computedSource(`TRY_CAST(${form} AS ${planTypeSql(type)})`, table, type, true),
      casts,
    }));
  });
}

function fromSql({ table }: Source): string {
  return table === null ? '' : `FROM ${table}`;
}

/** Selects a value as CLASS_COLUMNS, of which at most one is not NULL. */
function classesSql(value: ValueSql): string {
  return Object.entries(CLASS_TYPES)
    .map(([name, type]) => `(${value[name as StorageClass] ?? 'NULL'})::${type}`)
    .join(', ');
}

/** Returns a struct that sorts as SQLite's values do: numbers by their exact value, then text, then blobs. */
function sortKeySql({ conversion, collation }: Rules): string {
  const parsed = (pattern: string, type: string): string =>
    conversion === 'to-number'
      ? `if(regexp_full_match(as_text, '${pattern}'), TRY_CAST(as_text AS ${type}), NULL)`
      : 'NULL';
  const isText = conversion === 'to-text';
  const integer = isText ? 'NULL::BIGINT' : `coalesce(as_integer, ${parsed(INTEGER_TEXT, 'BIGINT')})`;
  const real = isText
    ? 'NULL::DOUBLE'
    : `coalesce(${integer}::DOUBLE, as_real, ${parsed(NUMBER_TEXT, 'DOUBLE')})`;
  let text = isText ? 'coalesce(as_text, as_integer::VARCHAR, as_real::VARCHAR)' : 'as_text';
  if (collation === 'NOCASE') text = `translate(${text}, '${UPPER_CASE}', '${UPPER_CASE.toLowerCase()}')`;
  if (collation === 'RTRIM') text = `rtrim(${text}, ' ')`;
  return `{
    class: CASE WHEN ${real} IS NOT NULL THEN 0 WHEN as_blob IS NULL THEN 1 ELSE 2 END,
    nearest: coalesce(${real}, 0),
    rest: coalesce(${integer}::HUGEINT - ${integer}::DOUBLE::HUGEINT, 0),
    bytes: if(${real} IS NULL, coalesce(encode(${text}), as_raw_text, as_blob), ''::BLOB)}`;
}

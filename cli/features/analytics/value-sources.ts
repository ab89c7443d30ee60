/** Describes where the values of an expression come from, so that a query can list them as each engine sees them. */
import { quoted } from '../../../compute-node/engine/sql/names.ts';
import { type Affinity, affinityOf } from '../../../compute-node/engine/worker/sqlite/table-layout.ts';
import {
  isInteger,
  isReal,
  isSqliteType,
  numberMemberOf,
  type PlanConstant,
  type PlanType,
  planTypeSql,
} from './bound-plan.ts';
import {
  BLOB,
  type ColumnLayout,
  constantSql,
  kindOf,
  LARGE_INTEGER,
  OTHER_REAL,
  RAW_TEXT,
  SMALL_INTEGER,
  storedSql,
  TEXT,
  type ValueSql,
  WHOLE_REAL,
} from './column-types.ts';
import { textLiteral } from './duckdb.ts';

/** A column, a constant or a computed value. */
export interface Source {
  /** Its values in DuckDB. It is null if they cannot be listed, like those of an aggregate. */
  readonly sql: string | null;
  /** The table that `sql` reads, if any. */
  readonly table: string | null;
  /** The user's names, if the values are a column's own. */
  readonly column: { readonly table: string; readonly name: string } | null;
  readonly type: PlanType;
  /** The kinds of values that it may have. */
  readonly kinds: number;
  /** Its values in SQLite. */
  readonly value: ValueSql;
  /** The types to which DuckDB converts it without being told to, in order. */
  readonly casts: readonly PlanType[];
}

/** An expression. A union or a CASE has several sources. */
export interface Operand {
  readonly type: PlanType;
  readonly sources: readonly Source[];
  /** The affinities that SQLite may give it. Null stands for an expression that has none. */
  readonly affinities: readonly (Affinity | null)[];
  /** The collations other than BINARY that SQLite may apply to it. */
  readonly collations: readonly string[];
  /** True if it can be NULL although no source is, as after an outer join. */
  readonly addsNull: boolean;
  /** What it was before an implicit cast from a plain type to a union. */
  readonly plain?: Operand | undefined;
  /** The parts of a row value, such as `(a, b)`. */
  readonly items?: readonly Operand[] | undefined;
}

/** Both engines have these functions, and a second call has no effect and gives the same result. */
const REPEATABLE = /^(?:lower|upper|[lr]?trim|substr|substring|replace|concat|length|abs|\|\||[-+*])$/;
const REALS = WHOLE_REAL | OTHER_REAL;
const INTEGERS = SMALL_INTEGER | LARGE_INTEGER;

export function columnOperand(
  source: Pick<Source, 'table' | 'column' | 'type'>,
  sql: string,
  layout?: ColumnLayout,
): Operand {
  const { type } = source;
  if (!isSqliteType(type)) return unknownOperand(type);
  // A temporary table has no layout, so its types stand in for one.
  if (layout === undefined)
    return operandOf({ ...computedSource(sql, source.table, type, true), ...source }, affinityOfType(type));
  const own = { ...source, sql, kinds: layout.kinds, value: storedSql(sql, layout), casts: [] };
  const collations = layout.collation === 'BINARY' ? [] : [layout.collation];
  return { ...operandOf(own, layout.affinity), collations };
}

export function constantOperand({ type, value }: PlanConstant): Operand {
  if (value === undefined) return { ...unknownOperand(type), sources: [] };
  if (!isSqliteType(type) || type.id === 'UNION') return unknownOperand(type);
  const text = constantText(type, value);
  const sql = `${textLiteral(text)}::${planTypeSql(type)}`;
  if (!isInteger(type) && !isReal(type)) return operandOf(computedSource(sql, null, type, false));
  const fits = isInteger(type) && BigInt.asIntN(64, BigInt(text)) === BigInt(text);
  const number = fits ? BigInt(text) : Number(text);
  return operandOf({
    ...computedSource(sql, null, type, false),
    kinds: kindOf(number),
    value: constantSql(number),
  });
}

function constantText(type: PlanType, value: NonNullable<PlanConstant['value']>): string {
  if (typeof value === 'boolean') return value ? '1' : '0';
  const text = typeof value === 'string' ? value : String((BigInt(value.upper) << 64n) + BigInt(value.lower));
  const scale = type.type_info?.scale ?? 0;
  if (scale === 0) return text;
  return text.replace(/\d+/, (digits) => {
    const padded = digits.padStart(scale + 1, '0');
    return `${padded.slice(0, -scale)}.${padded.slice(-scale)}`;
  });
}

export function unknownOperand(type: PlanType): Operand {
  return withNull(operandOf({ ...computedSource('NULL', null, type, false), sql: null }));
}

export function withNull(operand: Operand): Operand {
  return { ...operand, addsNull: true };
}

export function functionOperand(name: string, args: readonly Operand[], type: PlanType): Operand {
  if (!REPEATABLE.test(name)) return unknownOperand(type);
  return computedOperand(args, type, (list) => `TRY(${quoted(name)}(${list}))`);
}

/** SQLite gives a cast the affinity of its type, and keeps the collation. */
export function castOperand(from: Operand, type: PlanType): Operand {
  const cast = computedOperand([from], type, (sql) => `TRY_CAST(${sql} AS ${planTypeSql(type)})`);
  return { ...cast, affinities: [affinityOfType(type)], collations: from.collations };
}

/** The values can be listed if they follow from single rows of one table. */
function computedOperand(args: readonly Operand[], type: PlanType, call: (list: string) => string): Operand {
  const sources = args.flatMap((arg) =>
    arg.sources.length === 1 && isSqliteType(arg.type) ? arg.sources : [],
  );
  const [table = null, other] = new Set(sources.flatMap((source) => source.table ?? []));
  const isListed = sources.length === args.length && sources.every(({ sql }) => sql !== null);
  if (!isListed || other !== undefined || !isSqliteType(type)) return unknownOperand(type);
  const mayBeLarge = sources.some(({ kinds }) => (kinds & LARGE_INTEGER) !== 0);
  const source = computedSource(call(sources.map(convertedSql).join(', ')), table, type, mayBeLarge);
  const value = type.id === 'VARCHAR' ? { text: call(sources.map(textInSqlite).join(', ')) } : source.value;
  return { ...operandOf({ ...source, value }), addsNull: args.some(({ addsNull }) => addsNull) };
}

/** SQLite turns the integer 5 into '5', where DuckDB has a DOUBLE that gives '5.0'. */
function textInSqlite(source: Source): string {
  const { kinds, value } = source;
  if (source.type.id === 'VARCHAR' && source.casts.length === 0) return value.text ?? convertedSql(source);
  if ((kinds & INTEGERS) === 0 || (kinds & REALS) === 0) return convertedSql(source);
  return `coalesce((${value.integer})::VARCHAR, (${convertedSql(source)})::VARCHAR)`;
}

export function computedSource(
  sql: string,
  table: string | null,
  type: PlanType,
  mayBeLarge: boolean,
): Source {
  const common = { sql, table, column: null, type, casts: [] };
  const member = numberMemberOf(type);
  if (member !== undefined) {
    const numbers = { BIGINT: INTEGERS, DOUBLE: REALS }[member.id] ?? INTEGERS | REALS;
    const kinds = numbers | TEXT | BLOB | RAW_TEXT;
    return { ...common, kinds, value: storedSql(`(${sql})`, { kinds, declaredType: '' }) };
  }
  if (isInteger(type)) {
    const value = { integer: `TRY_CAST(${sql} AS BIGINT)` };
    return { ...common, kinds: mayBeLarge ? INTEGERS : SMALL_INTEGER, value };
  }
  if (isReal(type)) return { ...common, kinds: REALS, value: { real: `(${sql})::DOUBLE` } };
  return type.id === 'BLOB'
    ? { ...common, kinds: BLOB, value: { blob: sql } }
    : { ...common, kinds: TEXT, value: { text: sql } };
}

/** Returns the source's values after DuckDB's implicit casts. Where one fails, so would the statement. */
export function convertedSql({ sql, casts }: Source): string {
  return casts.reduce((inner, type) => `TRY_CAST(${inner} AS ${planTypeSql(type)})`, sql ?? 'NULL');
}

export function implicitlyCast(operand: Operand, type: PlanType): Operand {
  const sources = operand.sources.map((source) => ({ ...source, casts: [...source.casts, type] }));
  const members = type.type_info?.child_types;
  const items = operand.items?.map((item, index) =>
    implicitlyCast(item, members?.[index]?.second ?? item.type),
  );
  const isToUnion = type.id === 'UNION' && operand.type.id !== 'UNION' && sources.length > 0;
  return { ...operand, type, sources, items, plain: isToUnion ? operand : undefined };
}

/** Combines the arms of a union, or the alternatives of an expression. */
export function merged(type: PlanType, arms: readonly Operand[]): Operand {
  const all = arms.flatMap(({ sources }) => sources);
  const byValues = new Map(
    all.map((source) => [`${source.table} ${source.type.id} ${convertedSql(source)}`, source]),
  );
  const affinities = new Set(arms.flatMap((arm) => arm.affinities));
  // Depending on its plan, SQLite uses the affinity of an arm, or converts nothing.
  if (affinities.size > 1) affinities.add('none');
  const collations = [...new Set(arms.flatMap((arm) => arm.collations))];
  const addsNull = arms.some((arm) => arm.addsNull);
  return { type, sources: [...byValues.values()], affinities: [...affinities], collations, addsNull };
}

/** In SQLite, the result of a function or a CASE has neither the affinity nor the collation of a column. */
export function asExpression(operand: Operand): Operand {
  return { ...operand, affinities: [null], collations: [] };
}

function operandOf(source: Source, affinity: Affinity | null = null): Operand {
  return { type: source.type, sources: [source], affinities: [affinity], collations: [], addsNull: false };
}

function affinityOfType({ id }: PlanType): Affinity {
  return affinityOf(id, false);
}

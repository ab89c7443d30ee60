/** Reads DuckDB's plan of a statement before optimization, in which every expression and every implicit cast has a type. */
import { quoted } from '../../../compute-node/engine/sql/names.ts';
import type { DuckSession } from './duckdb.ts';

export interface PlanType {
  readonly id: string;
  readonly type_info?: {
    readonly width?: number;
    readonly scale?: number;
    readonly collation?: string;
    readonly child_types?: readonly { readonly first: string; readonly second: PlanType }[];
  };
}

export interface PlanConstant {
  readonly type: PlanType;
  /** A number is given as its digits, and one of 128 bits in two halves. NULL has no value. */
  readonly value?: string | boolean | { readonly upper: string; readonly lower: string };
}

interface Ordering {
  readonly expression: PlanExpression;
}

export interface PlanExpression {
  readonly type: string;
  readonly return_type?: PlanType;
  /** The byte offset of the expression in the statement. */
  readonly query_location?: number;
  /** The position of a column among the operator's input. */
  readonly index?: number;
  readonly value?: PlanConstant;
  readonly qname?: { readonly path: readonly string[] };
  readonly children?: readonly PlanExpression[];
  readonly child?: PlanExpression;
  readonly case_checks?: readonly {
    readonly when_expr: PlanExpression;
    readonly then_expr: PlanExpression;
  }[];
  readonly else_expr?: PlanExpression;
  readonly aggregate_type?: string;
  readonly distinct?: boolean;
  readonly filter?: PlanExpression;
  readonly filter_expr?: PlanExpression;
  readonly partitions?: readonly PlanExpression[];
  readonly orders?: readonly Ordering[];
  readonly order_bys?: { readonly orders: readonly Ordering[] };
}

export interface PlanOperator {
  readonly type: string;
  readonly children?: readonly PlanOperator[];
  /** VALUES has a list for each row. */
  readonly expressions?: readonly (PlanExpression | readonly PlanExpression[])[];
  readonly table_index?: number;
  readonly cte_index?: number;
  readonly function_data?: {
    readonly catalog?: string;
    readonly schema?: string;
    readonly table?: string;
    readonly column_names?: readonly string[];
  };
  readonly function_name?: string;
  readonly names?: readonly string[];
  readonly returned_types?: readonly PlanType[];
  readonly expected_types?: readonly PlanType[];
  readonly chunk_types?: readonly PlanType[];
  readonly column_indexes?: readonly { readonly index: number }[];
  readonly groups?: readonly PlanExpression[];
  readonly distinct_targets?: readonly PlanExpression[];
  readonly orders?: readonly Ordering[];
  readonly order_by?: { readonly orders: readonly Ordering[] };
  readonly union_all?: boolean;
  readonly join_type?: string;
  readonly condition?: PlanExpression;
  /** A condition without `right` is a whole expression over both sides. */
  readonly conditions?: readonly {
    readonly left: PlanExpression;
    readonly right?: PlanExpression;
    readonly comparison: string;
  }[];
  readonly projection_map?: readonly number[];
  readonly left_projection_map?: readonly number[];
  readonly right_projection_map?: readonly number[];
}

/** JSON.parse would round these numbers, and rejects `Infinity`. */
const CONSTANT_NUMBER = /"(value|upper|lower)":(-?[\dIN][\w.+-]*)/g;

/** Returns null if DuckDB cannot describe the statement, as with PIVOT or a CSV file. */
export async function plansOf(session: DuckSession, sql: string): Promise<readonly PlanOperator[] | null> {
  const [json] = await session.firstRow(
    'SELECT json_serialize_plan($1::VARCHAR, optimize := false, skip_null := true, skip_empty := true)',
    [sql],
  );
  return JSON.parse(String(json).replace(CONSTANT_NUMBER, '"$1":"$2"')).plans ?? null;
}

export const isInteger = ({ id }: PlanType): boolean => /^(?:BOOLEAN|U?(?:\w+INT|INTEGER))$/.test(id);
export const isReal = ({ id }: PlanType): boolean => id === 'DOUBLE' || id === 'FLOAT' || id === 'DECIMAL';

/** Returns the type that holds the numbers of a mixed column, or undefined for any other type. */
export function numberMemberOf({ id, type_info }: PlanType): PlanType | undefined {
  const members = id === 'UNION' ? (type_info?.child_types ?? []).slice(1) : [];
  return members.map(({ first }) => first).join() === 'number,text,blob,raw_text'
    ? members[0]?.second
    : undefined;
}

/** Returns true if SQLite has values of this type. It has no dates or lists, for example. */
export function isSqliteType(type: PlanType): boolean {
  const isBytes = type.id === 'VARCHAR' || type.id === 'BLOB';
  return isBytes || isInteger(type) || isReal(type) || numberMemberOf(type) !== undefined;
}

export function planTypeSql({ id, type_info: info }: PlanType): string {
  if (id === 'DECIMAL') return `DECIMAL(${info?.width}, ${info?.scale ?? 0})`;
  if (id !== 'UNION' && id !== 'STRUCT') return id;
  // The first child of a union is its tag.
  const members = (info?.child_types ?? []).slice(id === 'UNION' ? 1 : 0);
  return `${id}(${members.map(({ first, second }) => `${quoted(first)} ${planTypeSql(second)}`).join(', ')})`;
}

/** Follows values through a plan, and lists the places where the two engines could treat them differently. */
import { quoted } from '../../../compute-node/engine/sql/names.ts';
import type { PlanExpression, PlanOperator, PlanType } from './bound-plan.ts';
import { OWN_SCHEMA, type TableLayout } from './copied-table.ts';
import {
  asExpression,
  castOperand,
  columnOperand,
  constantOperand,
  functionOperand,
  implicitlyCast,
  merged,
  type Operand,
  unknownOperand,
  withNull,
} from './value-sources.ts';

export interface Comparison {
  readonly kind: 'comparison';
  /** False if only equality matters. */
  readonly isOrdered: boolean;
  readonly left: Operand;
  /** It is the same as `left` in a sort or a group. */
  readonly right: Operand;
}

export type ValueUse =
  | Comparison
  /** Values of several types are converted to one. */
  | { readonly kind: 'merge'; readonly operand: Operand }
  /** DuckDB takes a NULL for a value in a row value, and once it has converted it to the union type of `union`. */
  | { readonly kind: 'null'; readonly operand: Operand; readonly union: Operand | null }
  /** Text is converted to a type without a time zone. */
  | { readonly kind: 'time'; readonly operand: Operand; readonly type: PlanType };

/** The columns that an operator returns. */
type Row = readonly Operand[];

const BOOLEAN: PlanType = { id: 'BOOLEAN' };
const EXPLICIT_CAST = /^(?:::|(?:try_)?cast\b)/i;
const WITHOUT_ZONE = /^(?:DATE|TIME|TIMESTAMP|TIMESTAMP_[MN]S)$/;
const ARITHMETIC = /^[-+*/%]$/;
/** These functions return one of their arguments. The first kind compares them to choose. */
const EXTREME = /^(?:min|max|least|greatest)$/;
const CHOICE = /^(?:OPERATOR_COALESCE|WINDOW_(?:LAG|LEAD|\w+_VALUE)|last|any_value|arg_m(?:in|ax))$/;

export function valueUsesOf(
  plans: readonly PlanOperator[],
  sql: string,
  tables: readonly TableLayout[],
): ValueUse[] {
  const walk = new PlanWalk(sql, tables);
  for (const plan of plans) walk.rowOf(plan);
  return walk.uses;
}

class PlanWalk {
  readonly uses: ValueUse[] = [];
  readonly #sql: Buffer;
  readonly #tables: readonly TableLayout[];
  readonly #commonTables = new Map<number | undefined, Row>();

  constructor(sql: string, tables: readonly TableLayout[]) {
    this.#sql = Buffer.from(sql);
    this.#tables = tables;
  }

  /** `isArm` is true below a set operation, whose casts DuckDB puts into the arms. */
  rowOf(operator: PlanOperator, isArm = false): Row {
    const type = operator.type.replace('LOGICAL_', '');
    const children = operator.children ?? [];
    if (/^(?:UNION|INTERSECT|EXCEPT|RECURSIVE_CTE)$/.test(type)) return this.#setOperation(type, operator);
    if (type === 'MATERIALIZED_CTE') {
      this.#commonTables.set(operator.table_index, this.rowOf(children[0]!));
      return this.rowOf(children[1]!, isArm);
    }
    const inputs = children.map((child) => this.rowOf(child));
    if (operator.join_type !== undefined) return this.#join(operator, inputs[0] ?? [], inputs[1] ?? []);
    const input = inputs.flat();
    if (type === 'EXPRESSION_GET') {
      const rows = (operator.expressions ?? []) as readonly (readonly PlanExpression[])[];
      return this.#mergeRows(rows.map((row) => row.map((each) => this.#operand(each, input))));
    }
    const groups = [...(operator.groups ?? []), ...(operator.distinct_targets ?? [])];
    const grouped = groups.map((each) => this.#arrange(this.#value(each, input), false));
    for (const { expression } of operator.orders ?? operator.order_by?.orders ?? [])
      this.#arrange(this.#value(expression, input), true);
    const results = (operator.expressions ?? [])
      .flat()
      .map((each) => (isArm ? this.#operand(each, input) : this.#value(each, input, type === 'FILTER')));
    const common = type === 'CTE_REF' ? this.#commonTables.get(operator.cte_index) : undefined;
    if (operator.chunk_types !== undefined) return common ?? operator.chunk_types.map(unknownOperand);
    if (type === 'GET') return this.#scan(operator);
    if (type === 'DUMMY_SCAN') return [unknownOperand({ id: 'INTEGER' })];
    if (type === 'PROJECTION') return results;
    if (type === 'AGGREGATE_AND_GROUP_BY') return [...grouped, ...results].map(withNull);
    if (type === 'WINDOW' || type === 'UNNEST') return [...input, ...results];
    return projected(input, operator.projection_map);
  }

  #scan({ function_data: data, column_indexes = [], names, returned_types }: PlanOperator): Row {
    const layout = this.#tables.find(({ id }) => data?.schema === OWN_SCHEMA && data.table === `t${id}`);
    return column_indexes.map(({ index }) => {
      const [name, type = { id: 'BIGINT' }] = [names?.[index], returned_types?.[index]];
      if (name === undefined || data?.table === undefined) return unknownOperand(type);
      const table = [data.catalog ?? '', data.schema ?? '', data.table].map(quoted).join('.');
      const stored = layout?.columns[index];
      const column = { table: layout?.name ?? data.table, name: stored?.name ?? name };
      return columnOperand({ table, column, type }, quoted(name), stored);
    });
  }

  #join(join: PlanOperator, left: Row, right: Row): Row {
    const both = [...left, ...right];
    if (join.condition !== undefined) this.#value(join.condition, both);
    for (const condition of join.conditions ?? []) {
      if (condition.right === undefined) this.#value(condition.left, both);
      else
        this.#compare(
          condition.comparison,
          this.#operand(condition.left, left),
          this.#operand(condition.right, right),
          join.join_type !== 'MARK',
        );
    }
    const kept = [
      projected(left, join.left_projection_map),
      projected(right, join.right_projection_map),
    ] as const;
    if (join.join_type === 'MARK') return [...kept[0], unknownOperand(BOOLEAN)];
    if (join.join_type === 'SEMI' || join.join_type === 'ANTI') return kept[0];
    if (join.join_type === 'RIGHT_SEMI' || join.join_type === 'RIGHT_ANTI') return kept[1];
    const isPadded = [/RIGHT|FULL/, /LEFT|FULL|SINGLE/].map((types) => types.test(join.join_type ?? ''));
    return kept.flatMap((row, side) => (isPadded[side] ? row.map(withNull) : row));
  }

  /** The DISTINCT of a UNION is an operator of its own. */
  #setOperation(type: string, { children = [], table_index, union_all }: PlanOperator): Row {
    const first = this.rowOf(children[0]!, true);
    if (type === 'RECURSIVE_CTE') {
      const later = first.map((column) => ({ ...column, sources: unknownOperand(column.type).sources }));
      this.#commonTables.set(table_index, this.#mergeRows([first, later]));
    }
    const row = this.#mergeRows([first, ...children.slice(1).map((arm) => this.rowOf(arm, true))]);
    if (type !== 'UNION' && union_all !== true) for (const column of row) this.#arrange(column, false);
    return row;
  }

  #mergeRows(rows: readonly Row[]): Row {
    return (rows[0] ?? []).map(({ type }, index) =>
      this.#merge(
        type,
        rows.flatMap((row) => row[index] ?? []),
      ),
    );
  }

  #merge(type: PlanType, arms: readonly Operand[]): Operand {
    const operand = merged(type, arms);
    this.uses.push({ kind: 'merge', operand });
    this.#noteNulls(arms, operand);
    return operand;
  }

  #noteNulls(operands: readonly Operand[], union: Operand): void {
    for (const { plain } of operands)
      if (plain !== undefined) this.uses.push({ kind: 'null', operand: plain, union });
  }

  /** Records a sort, or a search for equal values. */
  #arrange(operand: Operand, isOrdered: boolean): Operand {
    const side = { ...operand, affinities: [null] };
    this.uses.push({ kind: 'comparison', isOrdered, left: side, right: side });
    return operand;
  }

  /** `isFilter` is true if the result only selects rows, so that NULL and false are the same. */
  #compare(operator: string, left: Operand, right: Operand, isFilter = false): void {
    const isMatch = isFilter && operator === 'COMPARE_EQUAL';
    if (left.items !== undefined && right.items !== undefined) {
      for (const [index, item] of left.items.entries()) {
        const pair = [item, right.items[index] ?? item] as const;
        this.#compare(operator, ...pair, isFilter);
        if (operator.includes('DISTINCT') || (isMatch && pair.some(isConstant))) continue;
        for (const operand of pair) this.uses.push({ kind: 'null', operand, union: null });
      }
      return;
    }
    this.uses.push({ kind: 'comparison', isOrdered: /LESS|GREATER|BETWEEN/.test(operator), left, right });
    if (!isMatch) this.#noteNulls([left, right], merged(left.type, [left, right]));
  }

  /** Reads an expression in a place where DuckDB adds casts. Such a cast lies where its argument does in the text. */
  #operand(expression: PlanExpression, input: Row): Operand {
    const { type, query_location: at, return_type: to = BOOLEAN, children: [child] = [] } = expression;
    if (type !== 'OPERATOR_CAST' || child === undefined) return this.#value(expression, input);
    const isWritten = at !== undefined && EXPLICIT_CAST.test(this.#sql.toString('latin1', at, at + 9));
    if ((isWritten && at !== child.query_location) || WITHOUT_ZONE.test(to.id))
      return this.#value(expression, input);
    return implicitlyCast(this.#operand(child, input), to);
  }

  #value(expression: PlanExpression, input: Row, isFilter = false): Operand {
    const { type: kind, return_type: type = BOOLEAN, children = [], value } = expression;
    if (value !== undefined) return constantOperand(value);
    if (kind === 'BOUND_REF') {
      const column = input[expression.index ?? 0];
      if (column?.type.id !== type.id) return unknownOperand(type);
      // A COLLATE in the statement replaces the column's own.
      return type.type_info?.collation ? { ...column, type, collations: [] } : column;
    }
    if (kind === 'CASE_EXPR') return this.#case(expression, type, input);
    if (kind === 'OPERATOR_CAST') {
      const from = this.#value(children[0]!, input);
      if (from.type.id === 'VARCHAR' && WITHOUT_ZONE.test(type.id))
        this.uses.push({ kind: 'time', operand: from, type });
      return castOperand(from, type);
    }
    if (kind.startsWith('CONJUNCTION_')) {
      for (const child of children) this.#value(child, input, isFilter);
      return unknownOperand(type);
    }
    this.#clauses(expression, input);
    const args = children.map((child) => this.#operand(child, input));
    if (!kind.startsWith('COMPARE_')) return this.#call(expression, type, args);
    const [left, ...others] = args as [Operand, ...Operand[]];
    if (kind.endsWith('_IN') && left.items === undefined) {
      // SQLite ignores the affinities and collations of a list's items.
      this.#compare(kind, left, asExpression(merged(left.type, others)));
      this.#noteNulls(others, left);
    } else for (const right of others) this.#compare(kind, left, right, isFilter);
    return unknownOperand(type);
  }

  /** Visits the parts of an aggregate or a window function other than its arguments. */
  #clauses(
    { child, filter, filter_expr, partitions = [], orders, order_bys }: PlanExpression,
    input: Row,
  ): void {
    for (const each of [child, filter, filter_expr]) if (each !== undefined) this.#value(each, input);
    for (const each of partitions) this.#arrange(this.#value(each, input), false);
    for (const { expression } of orders ?? order_bys?.orders ?? [])
      this.#arrange(this.#value(expression, input), true);
  }

  #call(call: PlanExpression, type: PlanType, args: Row): Operand {
    const name = nameOf(call);
    if (call.aggregate_type === 'DISTINCT' || call.distinct === true)
      for (const arg of args) this.#arrange(arg, false);
    // DuckDB would round the text in `n + '1.5'`, and the numbers of one mixed column to fit another.
    for (const operand of args)
      if (operand.type.id === 'UNION' || (ARITHMETIC.test(name) && operand.sources[0]?.type.id === 'VARCHAR'))
        this.uses.push({ kind: 'merge', operand });
    if (name === 'row') return { ...unknownOperand(type), items: args };
    // DuckDB reads a scalar subquery with `first`, and such a subquery keeps its affinity.
    if (name === 'first' && args[0] !== undefined) return args[0];
    const alternatives = args.filter((arg) => arg.type.id === type.id);
    if (alternatives.length === 0 || !(EXTREME.test(name) || CHOICE.test(name)))
      return functionOperand(name, args, type);
    const result = this.#merge(type, alternatives);
    if (EXTREME.test(name)) this.#arrange(result, true);
    return asExpression(name === 'OPERATOR_COALESCE' ? result : withNull(result));
  }

  #case({ case_checks: checks = [], else_expr }: PlanExpression, type: PlanType, input: Row): Operand {
    const otherwise = this.#operand(else_expr!, input);
    // This is DuckDB's guard against a scalar subquery with several rows.
    if (checks.length === 1 && nameOf(checks[0]!.then_expr) === 'error') return otherwise;
    const results = checks.map(({ when_expr: condition, then_expr }) => {
      this.#value(condition, input);
      const result = this.#operand(then_expr, input);
      // DuckDB turns `nullif` into such a CASE, and SQLite's `nullif` ignores affinities.
      if (condition.type === 'COMPARE_EQUAL' && checks.length === 1 && result.sources.length === 0) {
        const [left, right] = (condition.children ?? []).map((each) =>
          asExpression(this.#operand(each, input)),
        );
        if (left?.sources[0]?.sql === otherwise.sources[0]?.sql) this.#compare(condition.type, left!, right!);
      }
      return result;
    });
    return asExpression(this.#merge(type, [...results, otherwise]));
  }
}

function nameOf({ qname, type }: PlanExpression): string {
  return qname?.path.at(-1) ?? type;
}

function isConstant({ addsNull, sources }: Operand): boolean {
  return !addsNull && sources.every(({ table }) => table === null);
}

function projected(row: Row, map: readonly number[] = []): Row {
  return map.length === 0 ? row : map.map((index) => row[index] ?? unknownOperand(BOOLEAN));
}

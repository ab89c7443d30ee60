/** Evaluates an expression of a statement to one over the columns that its table had before the migrations. */
import { isRandom, isVolatile } from '../../../compute-node/diff/volatile.ts';
import { isSameName } from '../../../compute-node/engine/sql/names.ts';
import { keywordOf, listAt } from '../../../compute-node/engine/sql/syntax.ts';
import { defaultText, definitionOf } from '../../../compute-node/engine/sql/table-definition.ts';
import { tokensOf } from '../../../compute-node/engine/sql/tokens.ts';
import { literal, rewritten } from './expressions.ts';
import { clauseAt, hasSubquery, type Tokens } from './row-statements.ts';
import {
  isRowidName,
  type PlacedStatement,
  plainValue,
  type TracedTable,
  type TracedValue,
} from './traced-table.ts';

/** Each UPDATE can double the length of a column's expression. */
const MAX_EXPRESSION_CHARS = 8_000;

/** One statement that writes rows. */
export interface Write {
  readonly statement: PlacedStatement;
  /** The volume's tables on which the rows that it reads depend. */
  readonly inputs: readonly string[];
  /** True if any part of it depends on random numbers or the clock. */
  readonly isVolatile: boolean;
  tableNamed(name: string): TracedTable | undefined;
}

export function defaultValue(defaultSql: string): TracedValue {
  const [text, tokens] = [defaultText(defaultSql), tokensOf(defaultSql)];
  const sql = text === null ? rewritten(defaultSql, tokens, () => undefined) : literal(text);
  return withOwnVolatility(plainValue(sql, null), tokens);
}

/** `tokens` are a part of `text`, and their columns are those of `table`. */
export function evaluate(
  write: Write,
  table: TracedTable | undefined,
  tokens: Tokens,
  text = write.statement.sql,
): TracedValue {
  const { statement } = write;
  if (hasSubquery(tokens)) return blocked(statement, 'has a subquery', write.isVolatile);
  const used: TracedValue[] = [];
  const sql = rewritten(text, tokens, (name) => {
    const value = table && columnValue(write, table, name);
    if (value !== undefined) used.push(value);
    return value?.sql;
  });
  const isColumn = tokens.length === 1 || (tokens.length === 3 && keywordOf(tokens[1]) === '.');
  return (isColumn ? used[0] : undefined) ?? withOwnVolatility(derived(statement, sql, used), tokens);
}

/** Also reads generated columns and the rowid. Returns undefined for any other name. */
export function columnValue(write: Write, table: TracedTable, name: string): TracedValue | undefined {
  const known = table.column(name);
  if (known !== undefined || table.isVirtual) return known?.value;
  const { statement } = write;
  const generated = definitionOf(table.sql).columns.find((column) => isSameName(column.name, name))?.tokens;
  if (generated !== undefined) {
    const [expression = []] = listAt(generated, clauseAt(generated, 'AS') + 1).items;
    const value = evaluate(write, table, expression, table.sql);
    return derived(statement, value.sql, [value]);
  }
  if (!isRowidName(name)) return undefined;
  const { rowid } = table;
  return (
    table.target(name)?.value ??
    (rowid === null
      ? blocked(statement, 'reads rowids that an earlier statement has assigned', false)
      : derived(statement, rowid.sql, [rowid]))
  );
}

/** Returns a value that `statement` computes from `parts`. */
export function derived(statement: PlacedStatement, sql: string, parts: readonly TracedValue[]): TracedValue {
  const isVolatile = parts.some((part) => part.isVolatile);
  if (sql.length > MAX_EXPRESSION_CHARS)
    return blocked(statement, 'needs a map that is too long to derive', isVolatile);
  return {
    ...{ sql, origin: null, isVolatile },
    computedBy: parts.find(({ computedBy }) => computedBy !== null)?.computedBy ?? statement,
    obstacle: parts.find(({ obstacle }) => obstacle !== null)?.obstacle ?? null,
    draws: [...new Set(parts.flatMap(({ draws }) => draws))],
  };
}

/** Returns a value that no map can express. */
export function blocked(statement: PlacedStatement, reason: string, isVolatile: boolean): TracedValue {
  return { ...plainValue('NULL', null), computedBy: statement, obstacle: { statement, reason }, isVolatile };
}

function withOwnVolatility(value: TracedValue, tokens: Tokens): TracedValue {
  const draws = isRandom(tokens) ? [...value.draws, tokens] : value.draws;
  return { ...value, draws, isVolatile: value.isVolatile || isVolatile(tokens) };
}

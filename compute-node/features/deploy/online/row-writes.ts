/** Records in a traced table what one statement does to its rows. */
import { isSameName, quoted } from '../../../engine/sql/names.ts';
import { hasKeyword, keywordOf } from '../../../engine/sql/syntax.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';
import { tokensOf } from '../../../engine/sql/tokens.ts';
import { hasName } from '../plan/sql.ts';
import type { Observation } from './observe.ts';
import {
  type RowStatement,
  type SimpleSelect,
  type SqlTokens,
  valuesOf,
} from '../../../engine/sql/row-statements.ts';
import type { TracedColumn, TracedTable, TracedValue } from './traced-table.ts';
import { dependenciesOf, mentionsIn, NULL_VALUE, plainColumn } from './values.ts';

export interface Write extends Observation {
  /** The statement's position among all statements. */
  readonly number: number;
  /** The statement, or the INSERT that does the same as a CREATE TABLE … AS. */
  readonly sql: string;
}

/** The expressions of an inserted row, each with the name of its column. */
export type InsertedRow = readonly (readonly [name: string, value: SqlTokens])[];

/** Returns null if the text does not show which expression each column gets. */
export function insertedRows(
  table: TracedTable,
  { columns, query }: RowStatement,
  select: SimpleSelect | null,
  from: TracedTable | undefined,
): readonly InsertedRow[] | null {
  const names = columns ?? table.columns.map(({ name }) => name);
  const results = select?.results.flatMap((item) =>
    keywordOf(item.at(-1)) === '*' && from?.isVirtual === false
      ? definitionOf(from.sql).columns.map(({ name }) => tokensOf(quoted(name)))
      : [item],
  );
  const rows = valuesOf(query) ?? (from !== undefined && results?.length === names.length ? [results] : null);
  return rows?.map((row) => names.map((name, at) => [name, row[at] ?? []] as const)) ?? null;
}

export function expressionFor(
  table: TracedTable,
  row: InsertedRow,
  column: TracedColumn,
): SqlTokens | undefined {
  return row.find(([name]) => table.target(name) === column)?.[1];
}

/** The table gets a row for each row of `from` that meets the condition. */
export function traceCopy(
  write: Write,
  table: TracedTable,
  from: TracedTable,
  row: InsertedRow,
  where: SqlTokens,
): void {
  let needsKey = false;
  for (const column of table.columns) {
    const tokens = expressionFor(table, row, column);
    const value = tokens === undefined ? column.unset : copiedValue(write, from, tokens, column);
    column.value = { ...value, isVolatile: value.isVolatile || column.value.isVolatile };
    const plain = plainColumn(from, tokens ?? []);
    needsKey ||= column.isRowid && !plain?.isRowid && !plain?.isNotNull;
  }
  table.source = from.source;
  for (const input of from.inputs) table.inputs.add(input);
  table.isCopy = true;
  table.refilledBy = from.refilledBy;
  table.keepsRowids = from.keepsRowids && row.some(([name]) => table.isHiddenRowid(name));
  table.hasAddedRows ||= from.hasAddedRows;
  table.filters = [...from.filters, ...(where.length > 0 ? [write.number] : [])];
  table.needsStages =
    needsKey ||
    (write.mayFail && hasKeyword(write.sql, 'ORDER')) ||
    where.length > 0 ||
    from.stages.length > 0 ||
    from.columns.some(({ storedAs }) => storedAs === null);
  table.stages = from.stages;
  table.append({
    ...from.stageFor(onTemporaryTables(write.sql, [from.name, table.name])),
    into: { name: table.name, definition: table.sql, needsKey },
  });
}

function copiedValue(write: Write, from: TracedTable, tokens: SqlTokens, column: TracedColumn): TracedValue {
  const plain = plainColumn(from, tokens);
  if (plain !== undefined) {
    const isKept = plain.affinity === column.affinity || plain.value.id === NULL_VALUE.id;
    return isKept ? plain.value : { ...plain.value, id: `${plain.value.id} AS ${column.affinity}` };
  }
  if (tokens.length === 1 && keywordOf(tokens[0]) === 'NULL') return NULL_VALUE;
  // A converted column that keeps its name is still that column.
  const converted = hasName(mentionsIn(tokens), column.name) ? from.column(column.name) : undefined;
  return computed(write, column, dependenciesOf(from, tokens), converted?.value.origin ?? null);
}

export function traceChange(
  write: Write,
  table: TracedTable,
  { verb, assignments, where }: RowStatement,
): void {
  if (verb === 'DELETE') table.filters = [...table.filters, write.number];
  const condition = dependenciesOf(table, where);
  // Every expression reads the row as it was before the statement.
  const changes = assignments.map(({ column: name, value }) => {
    const column = table.target(name) as TracedColumn;
    const others = where.length === 0 ? [] : [condition, column.value];
    return [column, computed(write, column, dependenciesOf(table, value, ...others))] as const;
  });
  for (const [column, value] of changes) column.value = value;
  if (table.source === null) return;
  table.needsStages = true;
  table.append(table.stageFor(onTemporaryTables(write.sql, [table.name])));
}

/** Records rows that no recipe computes. `rows` is null if their expressions are unknown. */
export function traceAddedRows(
  write: Write,
  table: TracedTable,
  rows: readonly InsertedRow[] | null,
  from?: TracedTable,
): void {
  table.hasAddedRows = true;
  if (table.filters.length > 0) table.refilledBy = write.number;
  table.keepsRowids = false;
  for (const column of table.columns) {
    const isVolatile =
      rows?.some((row) => {
        const tokens = expressionFor(table, row, column);
        if (tokens === undefined) return column.unset.isVolatile;
        const isQuery = tokens.some((token) => keywordOf(token) === 'SELECT');
        return isQuery ? write.isVolatile : dependenciesOf(from, tokens).isVolatile;
      }) ??
      (write.isVolatile || column.unset.isVolatile);
    if (isVolatile) column.value = { ...column.value, isVolatile };
  }
}

/** Records that the column gets values which no recipe computes. */
export function traceUnknownValues(write: Write, column: TracedColumn): void {
  const { value } = column;
  column.value = computed(write, column, { ...value, isVolatile: value.isVolatile || write.isVolatile });
}

function computed(
  { number, statement }: Write,
  column: TracedColumn,
  dependencies: TracedValue,
  origin = column.value.origin,
): TracedValue {
  return { ...dependencies, id: JSON.stringify([number, column.name]), origin, computedBy: statement };
}

/** A recipe runs on TEMP tables, which SQLite prefers unless the statement names the schema `main`. */
function onTemporaryTables(sql: string, tables: readonly string[]): string {
  const tokens = tokensOf(sql);
  return tokens.reduceRight((text, token, at) => {
    const isSchema =
      isSameName(token.text, 'main') &&
      keywordOf(tokens[at + 1]) === '.' &&
      hasName(tables, tokens[at + 2]?.text ?? '');
    return isSchema ? `${text.slice(0, token.at)} temp${text.slice(token.end)}` : text;
  }, sql);
}

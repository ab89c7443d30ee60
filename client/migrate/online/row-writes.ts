/** Records in a traced table what one statement does to its rows. */
import { hasName } from '../../../compute-node/deploy/plan/sql.ts';
import { keywordOf, namesIn } from '../../../compute-node/engine/sql/syntax.ts';
import { definitionOf } from '../../../compute-node/engine/sql/table-definition.ts';
import type { Access } from './empty-copy.ts';
import { type RowStatement, simpleSelectOf, type Tokens, valuesOf } from './row-statements.ts';
import { isRowidName, type TracedColumn, type TracedTable, type TracedValue } from './traced-table.ts';
import { blocked, columnValue, derived, evaluate, type Write } from './values.ts';

/** A result of a query: an expression, or one of the columns for which `*` stands. */
type Result = Tokens | string;

export function traceInsert(
  write: Write,
  table: TracedTable,
  { columns, query, isRowByRow }: Pick<RowStatement, 'columns' | 'query' | 'isRowByRow'>,
): void {
  const { statement } = write;
  const names = columns ?? table.columns.map(({ name }) => name);
  const select = isRowByRow ? simpleSelectOf(query) : null;
  const from = select === null ? undefined : write.tableNamed(select.table);
  const results = select?.results.flatMap((item): readonly Result[] =>
    keywordOf(item.at(-1)) === '*' && from !== undefined
      ? definitionOf(from.sql).columns.map(({ name }) => name)
      : [item],
  );
  const rows = valuesOf(query) ?? (results?.length === names.length && !from?.isVirtual ? [results] : null);
  const isCopy = from?.source != null && rows !== null && table.inputs.size === 0 && !table.isVirtual;
  if (isCopy)
    traceCopy(
      write,
      table,
      from,
      new Map(names.map((name, at) => [name, rows[0]?.[at] ?? []])),
      select?.where ?? [],
    );
  else if (write.inputs.length === 0) table.seededBy ??= statement;
  else if (table.source !== null)
    table.obstacle ??= { statement, reason: 'adds rows that depend on other rows' };
  else table.obstacle ??= { statement, reason: 'does not compute each row from one row of one table' };
  for (const column of isCopy ? [] : table.columns) {
    const at = names.findIndex((name) => table.target(name) === column);
    const given = at < 0 ? [column.unset] : rows?.map((row) => resultValue(write, from, row[at] ?? []));
    if (given?.some(({ isVolatile }) => isVolatile) ?? write.isVolatile) markVolatile(column);
    if (column.isRowid && (given?.some(({ sql }) => /^NULL$/i.test(sql)) ?? false))
      table.hasNumberedSeeds = true;
  }
  noteWrite(write, table);
}

/** The table gets a row for each row of `from` that meets the condition. `results` are by the name of their column. */
function traceCopy(
  write: Write,
  table: TracedTable,
  from: TracedTable,
  results: ReadonlyMap<string, Result>,
  where: Tokens,
): void {
  const { statement } = write;
  table.source = from.source;
  table.obstacle = from.obstacle;
  table.copiedBy = statement;
  table.seededBy ??= from.seededBy;
  table.hasNumberedSeeds ||= from.hasNumberedSeeds;
  const filter = where.length === 0 ? [] : [{ ...evaluate(write, from, where), computedBy: statement }];
  table.filters = [...from.filters, ...filter];
  for (const column of table.columns) {
    const [, result] = [...results].find(([name]) => table.target(name) === column) ?? [];
    const value = result === undefined ? column.unset : resultValue(write, from, result);
    if (column.isRowid && value.sql === column.unset.sql && value.obstacle === null)
      table.obstacle ??= { statement, reason: `lets SQLite number them in column '${column.name}'` };
    // A converted column that keeps its name is still that column.
    const isConverted = typeof result === 'object' && hasName(namesIn(result), column.name);
    const origin = value.origin ?? (isConverted ? from.column(column.name)?.value.origin : null) ?? null;
    column.value = { ...value, origin, isVolatile: value.isVolatile || column.value.isVolatile };
  }
  const [, rowid] =
    [...results].find(([name]) => isRowidName(name) && table.target(name) === undefined) ?? [];
  table.rowid = rowid === undefined ? null : resultValue(write, from, rowid);
}

function resultValue(write: Write, from: TracedTable | undefined, result: Result): TracedValue {
  if (typeof result === 'object') return evaluate(write, from, result);
  return columnValue(write, from as TracedTable, result) as TracedValue;
}

export function traceUpdateOrDelete(
  write: Write,
  table: TracedTable,
  { verb, assignments, where, isRowByRow }: RowStatement,
): void {
  const { statement } = write;
  const valueIn = (tokens: Tokens): TracedValue =>
    isRowByRow
      ? evaluate(write, table, tokens)
      : blocked(statement, 'lets one row depend on other rows', write.isVolatile);
  const condition = where.length === 0 && isRowByRow ? null : valueIn(where);
  if (verb === 'DELETE') {
    const filter =
      condition === null
        ? derived(statement, 'FALSE', [])
        : derived(statement, `(${condition.sql}) IS NOT TRUE`, [condition]);
    table.filters = [...table.filters, { ...filter, computedBy: statement }];
  }
  // Every expression reads the row as it was before the statement.
  for (const [column, value] of assignments.map(
    (one) => [table.target(one.column), valueIn(one.value)] as const,
  )) {
    if (column === undefined) {
      table.obstacle ??= { statement, reason: 'changes rowids' };
      continue;
    }
    const old = column.value;
    const next =
      condition === null
        ? derived(statement, value.sql, [value])
        : derived(statement, `CASE WHEN ${condition.sql} THEN ${value.sql} ELSE ${old.sql} END`, [
            condition,
            value,
            old,
          ]);
    column.value = { ...next, origin: old.origin };
  }
  noteWrite(write, table);
}

/** Records a write of a trigger, of a foreign key's action, or of ON CONFLICT DO UPDATE. */
export function traceSideEffect(
  write: Write,
  table: TracedTable,
  { kind, column: name, through }: Access,
): void {
  const { statement } = write;
  // The deployment runs the triggers that fill an index.
  if (table.isVirtual) {
    table.writtenBy ??= statement;
    return;
  }
  const reason = `changes it through ${through === null ? 'a foreign key or ON CONFLICT' : `the trigger '${through}'`}`;
  const updated = kind === 'update' ? table.target(name) : undefined;
  if (updated !== undefined) {
    const { origin, isVolatile } = updated.value;
    updated.value = { ...blocked(statement, reason, write.isVolatile || isVolatile), origin };
  } else if (kind === 'insert' && write.inputs.length === 0) table.seededBy ??= statement;
  else table.obstacle ??= { statement, reason };
  for (const column of kind === 'insert' ? table.columns : []) {
    if (column.isRowid) table.hasNumberedSeeds = true;
    else if (write.isVolatile || column.unset.isVolatile) markVolatile(column);
  }
  noteWrite(write, table);
}

function markVolatile(column: TracedColumn): void {
  column.value = { ...column.value, isVolatile: true };
}

function noteWrite({ statement, inputs }: Write, table: TracedTable): void {
  table.writtenBy ??= statement;
  for (const input of inputs) table.inputs.add(input);
}

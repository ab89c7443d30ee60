/**
 * Decides whether a virtual table that a migration creates or writes gets the same entries for later rows. Green
 * derives those from its triggers or its content table (plan/indexes.ts), so the migration must have done the same.
 */
import { foldName, isSameName, quoted } from '../../../engine/sql/names.ts';
import { tokensOf } from '../../../engine/sql/tokens.ts';
import { triggerOf } from '../../../engine/sql/trigger-definition.ts';
import { virtualTableOf } from '../../../engine/sql/virtual-table-definition.ts';
import { hasName } from '../plan/sql.ts';
import { writes } from '../plan/trigger-syntax.ts';
import type { EmptyCopy } from './empty-copy.ts';
import {
  hasSubquery,
  type RowStatement,
  rowStatementOf,
  type SqlTokens,
} from '../../../engine/sql/row-statements.ts';
import { type InsertedRow, insertedRows } from './row-writes.ts';
import type { TracedTable } from './traced-table.ts';
import { fingerprintOf } from './values.ts';

const TRIGGERS = "SELECT tbl_name, sql FROM sqlite_schema WHERE type = 'trigger'";

/** Returns a text that is equal for two ways to fill an index with the same entries. */
export function fillOf(from: TracedTable, row: InsertedRow, where: SqlTokens): string {
  return JSON.stringify([from.source, from.filters, entriesOf(from, row), fingerprintOf(from, where)]);
}

/** Returns what a `rebuild` would put into the index, or null if its content is not one of the tables. */
export function fillByContent(index: TracedTable, tables: readonly TracedTable[]): string | null {
  const { content = '', content_rowid: rowid = 'rowid' } = virtualTableOf(index.sql).options;
  const from = tables.find(({ name }) => isSameName(name, content));
  const row = index.columns.map(({ name }) => [name, tokensOf(quoted(name))] as const);
  return from === undefined ? null : fillOf(from, [['rowid', tokensOf(quoted(rowid))], ...row], []);
}

/** Returns the tables from which green maintains the index, and what a new row adds to it, if that is known. */
export function maintenanceOf(
  copy: EmptyCopy,
  index: TracedTable,
  tables: readonly TracedTable[],
): { readonly tables: readonly TracedTable[]; readonly fill: string | null } {
  const fillers = copy.queryRows(TRIGGERS).flatMap(([name, sql]) => {
    const { event, condition, statements } = triggerOf(String(sql));
    const table = tables.find((one) => isSameName(one.name, String(name)));
    const own = statements.filter((statement) => writes(statement, index.name));
    return table === undefined ? [] : own.map(({ tokens }) => ({ table, event, condition, tokens }));
  });
  const content = tables.filter(({ name }) =>
    isSameName(name, virtualTableOf(index.sql).options.content ?? ''),
  );
  const all = [...content, ...fillers.map(({ table }) => table)];
  const [first, ...more] = fillers.filter(({ event }) => event === 'INSERT');
  if (first === undefined) return { tables: all, fill: fillByContent(index, tables) };
  const insert = rowStatementOf(first.tokens);
  const [row, ...others] = (insert && insertedRows(index, insert, null, undefined)) ?? [];
  const { table, condition } = first;
  const isSimple = more.length + others.length === 0 && all.every((one) => one === table);
  if (row === undefined || !isSimple || hasSubquery([...first.tokens, ...condition]))
    return { tables: all, fill: null };
  const updates = fillers.filter(({ event }) => event === 'UPDATE');
  const isAlike = updates.every(
    (update) =>
      condition.length === 0 &&
      entriesOf(table, writtenValues(index, update.tokens)).every((entry) =>
        entriesOf(table, row).includes(entry),
      ),
  );
  return { tables: all, fill: isAlike ? fillOf(table, row, condition) : null };
}

/** Returns the values that a trigger's statement gives to the index. The whole statement stands for unknown ones. */
function writtenValues(index: TracedTable, tokens: SqlTokens): InsertedRow {
  const rows = rowStatementOf(tokens) as RowStatement;
  if (rows.verb !== 'INSERT') return rows.assignments.map(({ column, value }) => [column, value]);
  if (hasName(rows.columns ?? [], index.name)) return [];
  return insertedRows(index, rows, null, undefined)?.flat() ?? [['', tokens]];
}

function entriesOf(from: TracedTable, row: InsertedRow): readonly string[] {
  return row.map(([name, tokens]) => `${foldName(name)} = ${fingerprintOf(from, tokens)}`).sort();
}

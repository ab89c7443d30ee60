/** Lists the columns in which two runs of the same migrations differ, so that a replay cannot compare them. */
import { isVolatile } from '../../diff/volatile.ts';
import type { UncomparedColumn } from '../replay/compare.ts';
import { isSameName } from '../../../engine/sql/names.ts';
import { namesIn } from '../../../engine/sql/syntax.ts';
import { type TriggerStatement, triggerOf } from '../../../engine/sql/trigger-definition.ts';
import { virtualTableOf } from '../../../engine/sql/virtual-table-definition.ts';
import { firstWords } from '../../../engine/sql/words.ts';
import type { SchemaDefinition } from './empty-copy.ts';
import { rowStatementOf } from '../../../engine/sql/row-statements.ts';
import type { TracedTable } from './traced-table.ts';

/** `schema` is that after the migrations. */
export function uncomparedColumns(
  tables: readonly TracedTable[],
  schema: readonly SchemaDefinition[],
): readonly UncomparedColumn[] {
  return tables.flatMap((table) =>
    [...new Set([...volatileColumns(table), ...(table.isVirtual ? ofIndex(table, tables, schema) : [])])].map(
      (column) => ({ table: table.name, column }),
    ),
  );
}

/** Returns true if a deployment keeps the virtual table current, by its content table or its triggers. */
export function isMaintained(name: string, schema: readonly SchemaDefinition[]): boolean {
  const { module, options } = definitionOf(name, schema);
  return Boolean(options.content) || module === 'fts5vocab' || fillersOf(name, schema).length > 0;
}

function volatileColumns(table: TracedTable | undefined): readonly string[] {
  return table?.columns.filter(({ value }) => value.isVolatile).map(({ name }) => name) ?? [];
}

function ofIndex(
  index: TracedTable,
  tables: readonly TracedTable[],
  schema: readonly SchemaDefinition[],
): readonly string[] {
  const { content = '' } = definitionOf(index.name, schema).options;
  const ofContent = volatileColumns(tables.find(({ name }) => isSameName(name, content)));
  if (content !== '') return ofContent.filter((name) => index.column(name) !== undefined);
  const fillers = fillersOf(index.name, schema);
  const isNumbered = fillers.some(({ tokens }) => {
    const { verb, columns } = rowStatementOf(tokens) ?? {};
    return verb === 'INSERT' && !columns?.some((name) => isSameName(name, 'rowid'));
  });
  const inputs = tables.filter((table) => table !== index).flatMap(volatileColumns);
  const isRandom =
    index.writtenBy !== null &&
    fillers.some(({ tokens }) => isVolatile(tokens) || namesIn(tokens).some((name) => inputs.includes(name)));
  return [...(isNumbered ? ['rowid'] : []), ...(isRandom ? index.columns.map(({ name }) => name) : [])];
}

function definitionOf(table: string, schema: readonly SchemaDefinition[]): ReturnType<typeof virtualTableOf> {
  return virtualTableOf(schema.find(({ name }) => name === table)?.sql ?? '');
}

function fillersOf(table: string, schema: readonly SchemaDefinition[]): readonly TriggerStatement[] {
  return schema
    .filter(({ sql }) => firstWords(sql, 2)[1] === 'TRIGGER')
    .flatMap(({ sql }) => triggerOf(sql).statements)
    .filter(({ written }) => written !== null && isSameName(written, table));
}

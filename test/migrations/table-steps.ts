/** Generates the steps of a migration that put rows into new tables, or give a table another name. */
import { pickOrNull, requiredColumn, tableWith } from './applications.ts';
import { convertible, type Expression, expressionOf, randomDerivation, readable } from './expressions.ts';
import {
  optionalColumn,
  type RowContext,
  randomJoin,
  randomStamp,
  seed,
  sqlOf,
  whereSql,
} from './row-steps.ts';
import {
  type Column,
  childrenOf,
  columnOf,
  createTableSql,
  hasIntegerKey,
  namesOf,
  quote,
  type Table,
} from './schema.ts';
import { addColumn, addFeature, addTable, drop, droppable, removeTable } from './steps.ts';

const NEW_NAMES = ['roles', 'preferences', 'Profile', 'user settings', 'catégories', 'accounts'];

export function takeName({ random, usedNames }: RowContext): string {
  const name = random.pick(NEW_NAMES.filter((candidate) => !usedNames.includes(candidate)));
  usedNames.push(name);
  return name;
}

export interface Filling {
  readonly condition: Expression | null;
  /** The new rows have the keys of the old ones, keys that SQLite assigns, or random ones. */
  readonly keys: 'same' | 'assigned' | 'random';
  readonly drops: 'nothing' | 'column' | 'table';
}

/** Creates a table with a row for each row of `from`. It often refers to that row, with a cascade. */
export function fillNewTable(context: RowContext, from: Table, filling: Filling): string[] | null {
  const { random, schema, lineage } = context;
  const { condition, keys, drops } = filling;
  const source = pickOrNull(random, drops === 'column' ? droppable(schema, from) : readable(from));
  if (source === null || source.kind === 'vector') return null;
  if (drops === 'table' && childrenOf(schema, from).length > 0) return null;
  const refers = drops !== 'table' && from.key !== 'none' && from.identity.length === 1 && random.chance(0.8);
  const parent = refers ? ({ table: from.name, onDelete: 'CASCADE' } as const) : undefined;
  const values = new Map<Column, Expression>();
  for (const [at, id] of from.identity.entries()) {
    const key = columnOf(from, id)!;
    values.set(
      { ...requiredColumn(random, ['owner', 'place'][at]!, key.kind), parent },
      expressionOf('?', key),
    );
  }
  const links = [...values.keys()];
  const name = takeName(context);
  let table = tableWith(name, from.key === 'autoincrement' ? 'rowid' : from.key, links);
  if (keys === 'assigned') table = tableWith(name, 'rowid', [requiredColumn(random, 'id', 'serial')]);
  if (keys === 'random') {
    const { column, sql } = randomStamp(context, table, 'random');
    table = tableWith(name, 'without-rowid', [column]);
    values.set(column, () => sql);
  }
  if (keys !== 'same') table.columns.push(...links);
  const { kind, value } = randomDerivation(random, source);
  table.columns.push(optionalColumn(context, table, kind));
  values.set(table.columns.at(-1)!, value);
  schema.tables.push(table);
  lineage.fill(table, from, condition);
  for (const [column, expression] of values) lineage.set(table, column, expression);
  if (keys !== 'same') lineage.giveUp(table);
  const into = [...values.keys()].map((column) => quote(schema, column.name));
  const results = [...values.values()].map((expression) => sqlOf(schema, expression));
  const order =
    keys === 'assigned' ? ` ORDER BY ${namesOf(schema, from, [...from.identity, source.id])}` : '';
  const select = `SELECT ${results.join(', ')} FROM ${quote(schema, from.name)}${whereSql(schema, condition)}`;
  return [
    createTableSql(schema, table),
    `INSERT INTO ${quote(schema, name)} (${into.join(', ')}) ${select}${order}`,
    ...(drops === 'column' ? drop(schema, from, source) : drops === 'table' ? removeTable(schema, from) : []),
  ];
}

/** Moves a column's distinct values to a new table, and refers to them. */
export function extractLookup(context: RowContext, table: Table): string[] | null {
  const { random, schema, lineage } = context;
  const source = pickOrNull(random, convertible(table));
  if (source === null) return null;
  const lookup = tableWith(takeName(context), 'rowid', [requiredColumn(random, 'id', 'serial')]);
  lookup.columns.push(requiredColumn(random, 'label', source.kind));
  schema.tables.unshift(lookup);
  const reference: Column = {
    ...requiredColumn(random, `${lookup.name}_ref`, 'serial'),
    ...{ isRequired: false, nullShare: 0.2, parent: { table: lookup.name, onDelete: 'SET NULL' } },
  };
  lineage.giveUp(lookup);
  lineage.giveUp(table);
  const [labels, rows, value] = [lookup, table, source].map(({ name }) => quote(schema, name));
  const found = `SELECT id FROM ${labels} WHERE label = ${rows}.${value}`;
  return [
    createTableSql(schema, lookup),
    `INSERT INTO ${labels} (label) SELECT DISTINCT ${value} FROM ${rows} WHERE ${value} IS NOT NULL ORDER BY 1`,
    ...addColumn(context, table, reference),
    `UPDATE ${rows} SET ${quote(schema, reference.name)} = (${found})`,
    ...(droppable(schema, table).includes(source) && random.chance(0.6) ? drop(schema, table, source) : []),
  ];
}

export function seedNewTable(context: RowContext): string[] {
  const { schema, database } = context;
  const statements = addTable(context);
  database.run(['SAVEPOINT trial', ...statements].join(';'));
  const seeds = seed(context, schema.tables.at(-1)!) ?? [];
  database.run('ROLLBACK TO trial; RELEASE trial');
  return [...statements, ...seeds];
}

/** Stores a number that describes a whole table, such as the counter of its keys. */
export function storeCounter(context: RowContext, from: Table): string[] {
  const { random, schema, lineage } = context;
  const table = tableWith(takeName(context), 'primary', [requiredColumn(random, 'subject', 'code')]);
  table.columns.push(optionalColumn(context, table, 'integer'));
  schema.tables.push(table);
  lineage.giveUp(table);
  const [counters, rows] = [quote(schema, table.name), quote(schema, from.name)];
  const source =
    from.key === 'autoincrement'
      ? `SELECT name, seq FROM sqlite_sequence WHERE name = '${from.name}'`
      : random.pick([
          `VALUES ('rows', (SELECT count(*) FROM ${rows}))`,
          `SELECT 'any', 1 FROM ${rows} LIMIT 1`,
        ]);
  return [createTableSql(schema, table), `INSERT INTO ${counters} ${source}`];
}

/** Copies rows that the other side writes into a virtual table, which triggers then maintain. */
export function copyWrittenRows(context: RowContext, table: Table): string[] | null {
  if (!context.writtenTables.has(table.name)) return null;
  return addFeature(context, table, 'copied-rtree') ?? addFeature(context, table, 'copied-search');
}

/** Indexes a text of each row's parent. Its triggers, if it has any, do not notice changes of the parent. */
export function indexJoinedText(context: RowContext, child: Table): string[] | null {
  const { random, schema, lineage } = context;
  const join = randomJoin(context, child);
  if (join === null || child.key === 'none' || child.identity.length > 1) return null;
  const texts = join.parent.columns.filter(({ kind }) => kind === 'text');
  const text = pickOrNull(random, texts);
  if (text === null) return null;
  const name = `joined_search_${random.id(3)}`;
  lineage.giveUp(name);
  const [children, parents] = [quote(schema, child.name), quote(schema, join.parent.name)];
  const [key] = namesOf(schema, child, child.identity);
  const link = hasIntegerKey(child) ? 'rowid' : 'ref';
  const results = `${children}.${key}, ${parents}.${quote(schema, text.name)}`;
  const fill = `INSERT INTO ${name} (${link}, words) SELECT ${results} FROM ${children} JOIN ${parents} ON ${join.on}`;
  const insert = `${fill} WHERE ${children}.${key} = new.${key}`;
  const remove = `DELETE FROM ${name} WHERE ${link} = old.${key}`;
  const bodies = Object.entries({ INSERT: insert, DELETE: remove, UPDATE: `${remove}; ${insert}` });
  return [
    `CREATE VIRTUAL TABLE ${name} USING fts5(${link === 'ref' ? 'ref UNINDEXED, ' : ''}words)`,
    fill,
    ...(random.chance(0.8) ? bodies : []).map(
      ([event, body]) => `CREATE TRIGGER ${name}_${event} AFTER ${event} ON ${children} BEGIN ${body}; END`,
    ),
  ];
}

export function renameTable(context: RowContext, table: Table): string[] | null {
  const { schema } = context;
  const { name: from } = table;
  // An external-content index knows its table by name.
  if (schema.features.some(({ kind, table }) => kind === 'external-search' && table === from)) return null;
  const name = takeName(context);
  table.name = name;
  schema.features = schema.features.map((one) => (one.table === from ? { ...one, table: name } : one));
  for (const { parent } of schema.tables.flatMap(({ columns }) => columns))
    if (parent?.table === from) parent.table = name;
  return [`ALTER TABLE ${quote(schema, from)} RENAME TO ${quote(schema, name)}`];
}

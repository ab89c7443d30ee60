/**
 * Generates the steps of a migration. Each changes the schema model and returns its statements, or returns
 * null and changes nothing if the schema has no place for it.
 */
import type { SeededRandom } from '../support/seeded-random.ts';
import {
  isDataKind,
  otherDefault,
  otherName,
  pickOrNull,
  randomColumn,
  randomFeature,
  randomTable,
  randomVirtualTable,
  weighted,
} from './applications.ts';
import { createFeatureSql, dropFeatureSql, featureSql, isIndex, reindexSql } from './features.ts';
import {
  type Column,
  childrenOf,
  columnSql,
  createTableSql,
  type Feature,
  hasIntegerKey,
  quote,
  type Schema,
  type Table,
} from './schema.ts';

export interface StepContext {
  readonly random: SeededRandom;
  readonly schema: Schema;
  /** The ids of the columns that predate the migration. */
  readonly oldColumns: ReadonlySet<string>;
  /** The names of all tables that have existed. */
  readonly usedNames: string[];
  /** The tables whose rows the other side changes. */
  readonly writtenTables: ReadonlySet<string>;
}

export function stepContext(
  random: SeededRandom,
  schema: Schema,
  writtenTables: ReadonlySet<string>,
): StepContext {
  const oldColumns = new Set(schema.tables.flatMap(({ columns }) => columns.map(({ id }) => id)));
  return { random, schema, oldColumns, usedNames: schema.tables.map(({ name }) => name), writtenTables };
}

type Step = (context: StepContext, table: Table) => string[] | null;

const STEPS = {
  'add column': addColumn,
  'drop column': dropColumn,
  'rename column': renameColumn,
  'drop and add': dropAndAdd,
  'reuse name': reuseName,
  rebuild,
  'add index': (context, table) =>
    addFeature(context, table, weighted(context.random, { index: 3, 'unique-index': 2, 'partial-index': 1 })),
  'add vector index': addVectorIndex,
  'add view or trigger': (context, table) =>
    addFeature(context, table, context.random.pick(['view', 'guard'])),
  'add search': (context, table) => addFeature(context, table, 'external-search'),
  'add copy': addCopy,
  'drop feature': dropFeature,
  'add table': addTable,
  'drop table': dropTable,
  vacuum,
} satisfies Record<string, Step>;

export type StepName = keyof typeof STEPS;

/** Steps that suit few schemas have high weights, so that they occur about as often as the others. */
const WEIGHTS: Readonly<Record<StepName, number>> = {
  'add column': 6,
  'drop column': 4,
  'rename column': 6,
  'drop and add': 5,
  'reuse name': 3,
  rebuild: 10,
  'add index': 3,
  'add vector index': 1,
  'add view or trigger': 1,
  'add search': 8,
  'add copy': 12,
  'drop feature': 4,
  'add table': 4,
  'drop table': 12,
  vacuum: 12,
};

export function randomStep(context: StepContext): { name: StepName; statements: string[] } {
  for (;;) {
    const name = weighted(context.random, WEIGHTS);
    const statements = STEPS[name](context, randomTarget(context));
    if (statements !== null) return { name, statements };
  }
}

export function randomTarget({ random, schema }: StepContext): Table {
  return random.pick(schema.tables.filter(({ module }) => module === undefined));
}

export function addColumn(
  { random, schema }: StepContext,
  table: Table,
  column: Column = randomColumn(random, table),
): string[] {
  table.columns.push(column);
  return [`ALTER TABLE ${quote(schema, table.name)} ADD COLUMN ${columnSql(schema, column)}`];
}

function featuresOn(schema: Schema, { id }: Column): Feature[] {
  return schema.features.filter(({ columns }) => columns.includes(id));
}

export function droppable(schema: Schema, table: Table): Column[] {
  return table.columns.filter(
    (column) =>
      isDataKind(column.kind) &&
      !table.identity.includes(column.id) &&
      featuresOn(schema, column).every(isIndex),
  );
}

/** An external-content index knows its table's columns by name. */
function renamable(schema: Schema, table: Table): Column[] {
  const fixed = schema.features
    .filter((feature) => feature.kind === 'external-search' && feature.table === table.name)
    .flatMap(({ columns }) => [...columns, ...table.identity]);
  return table.columns.filter(({ id }) => !fixed.includes(id));
}

function removeFeatures(schema: Schema, features: readonly Feature[]): string[] {
  schema.features = schema.features.filter((feature) => !features.includes(feature));
  return features.flatMap((feature) => dropFeatureSql(schema, feature));
}

/** Removes the column from the model, and returns the statements that drop its indexes. */
function removeColumn(schema: Schema, table: Table, column: Column): string[] {
  const statements = removeFeatures(schema, featuresOn(schema, column));
  table.columns = table.columns.filter((other) => other !== column);
  table.formerNames.push(column.name);
  return statements;
}

function setName(table: Table, column: Column, name: string): void {
  table.formerNames.push(column.name);
  column.name = name;
}

export function drop(schema: Schema, table: Table, column: Column): string[] {
  const statement = `ALTER TABLE ${quote(schema, table.name)} DROP COLUMN ${quote(schema, column.name)}`;
  return [...removeColumn(schema, table, column), statement];
}

function rename(schema: Schema, table: Table, column: Column, name: string): string[] {
  const [from, to] = [quote(schema, column.name), quote(schema, name)];
  setName(table, column, name);
  return [`ALTER TABLE ${quote(schema, table.name)} RENAME COLUMN ${from} TO ${to}`];
}

function dropColumn({ random, schema }: StepContext, table: Table): string[] | null {
  const column = pickOrNull(random, droppable(schema, table));
  return column && drop(schema, table, column);
}

function renameColumn({ random, schema }: StepContext, table: Table): string[] | null {
  const column = pickOrNull(random, renamable(schema, table));
  return column && rename(schema, table, column, otherName(random, table, column));
}

/** Returns a new column that is often hard to tell from `old`. */
function successorOf(random: SeededRandom, table: Table, old: Column): Column {
  if (!isDataKind(old.kind) || random.chance(0.4)) return randomColumn(random, table);
  const { id, name } = randomColumn(random, table, old.kind);
  // ADD COLUMN cannot add a NOT NULL column without a default.
  if (old.defaultValue === null) return { ...old, id, name, isRequired: false, nullShare: 0.3 };
  return { ...old, id, name };
}

function dropAndAdd(context: StepContext, table: Table): string[] | null {
  const { random, schema } = context;
  const candidates = droppable(schema, table);
  // The new column takes the position of the last one, and flags have the same few values.
  const lookalikes = candidates.filter((column) => column.kind === 'flag' || column === table.columns.at(-1));
  const old = pickOrNull(random, [...candidates, ...lookalikes, ...lookalikes]);
  if (old === null) return null;
  const column = successorOf(random, table, old);
  return random.chance(0.5)
    ? [...drop(schema, table, old), ...addColumn(context, table, column)]
    : [...addColumn(context, table, column), ...drop(schema, table, old)];
}

/** Gives the name of one column to another. */
function reuseName(context: StepContext, table: Table): string[] | null {
  const { random, schema } = context;
  const candidates = droppable(schema, table);
  const old = pickOrNull(random, candidates);
  if (old === null) return null;
  const { name } = old;
  const others = candidates.filter((column) => column !== old);
  const heir = random.chance(0.3) ? pickOrNull(random, others) : null;
  const release = random.chance(0.5)
    ? drop(schema, table, old)
    : rename(schema, table, old, otherName(random, table, old));
  if (heir !== null) return [...release, ...rename(schema, table, heir, name)];
  return [...release, ...addColumn(context, table, { ...successorOf(random, table, old), name })];
}

/** Changes the model in one of the ways that make a tool rebuild a table. Returns what must run first. */
function redefine({ random, schema, oldColumns }: StepContext, table: Table): string[] {
  const data = table.columns.filter(({ id, kind }) => isDataKind(kind) && !table.identity.includes(id));
  const change = weighted(random, { rename: 3, default: 3, add: 3, drop: 2, require: 1, move: 1, check: 1 });
  const insert = (column: Column): void => {
    table.columns.splice(1 + random.below(table.columns.length), 0, column);
  };
  const column = pickOrNull(random, change === 'drop' ? droppable(schema, table) : data);
  if (change === 'add' || column === null) insert(randomColumn(random, table));
  else if (change === 'drop') return removeColumn(schema, table, column);
  // A new column that gets a second default has been backfilled with its first, which row-steps.ts does.
  else if (change === 'default' && oldColumns.has(column.id))
    column.defaultValue = otherDefault(random, column.kind, column.defaultValue) ?? column.defaultValue;
  else if (change === 'rename' && renamable(schema, table).includes(column))
    setName(table, column, otherName(random, table, column));
  else if (change === 'require' && column.nullShare === 0) column.isRequired = true;
  else if (change === 'move') {
    table.columns = table.columns.filter((other) => other !== column);
    insert(column);
  } else table.hasCheck = true;
  return [];
}

function rebuild(context: StepContext, table: Table): string[] {
  return rebuildWith(context, table, () => [
    ...redefine(context, table),
    ...(context.random.chance(0.4) ? redefine(context, table) : []),
  ]);
}

/**
 * Creates a new table, copies the rows, drops the old table and renames the new one, as the tools do. `change`
 * changes the model and returns what must run first. `computed` has the SQL of columns that are not copied, by id.
 */
export function rebuildWith(
  { random, schema }: StepContext,
  table: Table,
  change: () => string[],
  computed: ReadonlyMap<string, string> = new Map(),
): string[] {
  const oldNames = new Map(table.columns.map(({ id, name }) => [id, name]));
  const statements = change();
  const features = schema.features.filter((feature) => feature.table === table.name);
  const copied = table.columns.filter(({ id }) => oldNames.has(id) || computed.has(id));
  if (schema.tool === 'prisma') copied.sort((a, b) => (a.name < b.name ? -1 : 1));
  const into = copied.map(({ name }) => `"${name}"`);
  const from = copied.map(({ id }) => computed.get(id) ?? `"${oldNames.get(id)}"`);
  // An external-content index refers to rowids, so the migration must keep them or index the rows again.
  const searches = features.filter(({ kind }) => kind === 'external-search');
  const isReindexed = random.chance(hasIntegerKey(table) ? 0.2 : 0.6);
  if (searches.length > 0 && !isReindexed && !hasIntegerKey(table)) {
    into.unshift('rowid');
    from.unshift('rowid');
  }
  const temporary = `${schema.tool === 'drizzle' ? '__new_' : 'new_'}${table.name}`;
  const [oldTable, newTable] = [quote(schema, table.name), quote(schema, temporary)];
  return [
    ...statements,
    ...features.filter(({ kind }) => kind === 'view').flatMap((view) => dropFeatureSql(schema, view)),
    createTableSql(schema, table, temporary),
    `INSERT INTO ${newTable} (${into.join(', ')}) SELECT ${from.join(', ')} FROM ${oldTable}`,
    `DROP TABLE ${oldTable}`,
    `ALTER TABLE ${newTable} RENAME TO ${oldTable}`,
    ...features.flatMap((feature) => featureSql(schema, feature).objects.map(({ sql }) => sql)),
    ...(isReindexed ? searches.map(reindexSql) : []),
  ];
}

export function addFeature(
  { random, schema }: StepContext,
  table: Table,
  kind: Feature['kind'],
): string[] | null {
  const feature = randomFeature(random, schema, table, kind);
  if (feature === null) return null;
  schema.features.push(feature);
  return createFeatureSql(schema, feature);
}

function addVectorIndex(context: StepContext, table: Table): string[] | null {
  if (table.key === 'without-rowid') return null;
  const hasVectors = table.columns.some(({ kind }) => kind === 'vector');
  const column = hasVectors ? [] : addColumn(context, table, randomColumn(context.random, table, 'vector'));
  return [...column, ...addFeature(context, table, 'vector-index')!];
}

/** Filling a copy is a backfill, so the other side must not have written rows that the copy would lack. */
function addCopy(context: StepContext, table: Table): string[] | null {
  if (context.writtenTables.has(table.name)) return null;
  return addFeature(context, table, 'copied-rtree') ?? addFeature(context, table, 'copied-search');
}

function dropFeature({ random, schema }: StepContext, table: Table): string[] | null {
  const features = schema.features.filter(
    (feature) => feature.table === table.name && feature.kind !== 'audit',
  );
  const feature = pickOrNull(random, features);
  return feature && removeFeatures(schema, [feature]);
}

export function addTable({ random, schema, usedNames }: StepContext): string[] {
  const table = random.chance(0.35) ? randomVirtualTable(random) : randomTable(random, schema, usedNames);
  schema.tables.push(table);
  usedNames.push(table.name);
  return [createTableSql(schema, table)];
}

function dropTable({ random, schema, writtenTables }: StepContext, table: Table): string[] | null {
  const isLast = schema.tables.every((other) => other === table || other.module !== undefined);
  if (isLast || childrenOf(schema, table).length > 0) return null;
  // Applications seldom drop a table that they still write.
  if (writtenTables.has(table.name) && random.chance(0.95)) return null;
  return removeTable(schema, table);
}

export function removeTable(schema: Schema, table: Table): string[] {
  const features = schema.features.filter((feature) => feature.table === table.name);
  const statements = removeFeatures(schema, features);
  schema.tables = schema.tables.filter((other) => other !== table);
  return [...statements, `DROP TABLE ${quote(schema, table.name)}`];
}

/** VACUUM matters most where it can renumber rows. */
function vacuum({ random, schema }: StepContext): string[] | null {
  return schema.tables.some(({ key }) => key === 'none') || random.chance(0.2) ? ['VACUUM'] : null;
}

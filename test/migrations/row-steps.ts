/**
 * Generates the steps of a migration that change the rows of existing tables. They work as those of steps.ts do,
 * and also tell the lineage what they compute.
 */
import type { PlainDatabase } from '../support/features/diff/diff-database.ts';
import { type DataKind, freshName, otherDefault, pickOrNull, randomColumn } from './applications.ts';
import {
  convertible,
  type Expression,
  expressionOf,
  randomCondition,
  randomConversion,
  randomDerivation,
  readable,
} from './expressions.ts';
import { hasVirtualTable } from './features.ts';
import type { Lineage } from './lineage.ts';
import { type Column, hasIntegerKey, namesOf, quote, type Schema, type Table, tableOf } from './schema.ts';
import { addColumn, drop, droppable, rebuildWith, type StepContext } from './steps.ts';
import { seedRows, writesSql } from './writes.ts';

export interface RowContext extends StepContext {
  /** The migrating side, after the earlier steps. */
  readonly database: PlainDatabase;
  readonly lineage: Lineage;
  /** The literals that only the other side's rows have, by column id. */
  readonly newerValues: ReadonlyMap<string, readonly string[]>;
}

export type RowStep = (context: RowContext, table: Table) => string[] | null;

const STAMPS = {
  random: [
    ['token', 'lower(hex(randomblob(16)))'],
    ['token', "hex(randomblob(4)) || '-' || hex(randomblob(8))"],
    ['moment', 'random()'],
  ],
  clock: [
    ['moment', 'unixepoch()'],
    ['moment', "CAST(strftime('%s', 'now') AS INTEGER)"],
    ['date', 'CURRENT_TIMESTAMP'],
    ['date', "datetime('now')"],
  ],
} as const;

export function sqlOf(schema: Schema, expression: Expression): string {
  return expression(({ name }) => quote(schema, name));
}

export function whereSql(schema: Schema, condition: Expression | null): string {
  return condition === null ? '' : ` WHERE ${sqlOf(schema, condition)}`;
}

export function optionalColumn({ random }: RowContext, table: Table, kind: DataKind): Column {
  return { ...randomColumn(random, table, kind), isRequired: false, defaultValue: null, nullShare: 0.3 };
}

/** Returns a column for random values or the time, and the SQL that gives one. */
export function randomStamp(
  { random }: RowContext,
  table: Table,
  volatile: keyof typeof STAMPS,
): { column: Column; sql: string } {
  const [kind, sql] = random.pick<(typeof STAMPS)[typeof volatile][number]>(STAMPS[volatile]);
  const name = freshName(
    random,
    table,
    volatile === 'random' ? ['public_id', 'uuid'] : ['created_at', 'seenAt'],
  );
  const column = {
    id: random.id(8),
    kind,
    name,
    isRequired: false,
    defaultValue: null,
    nullShare: 0,
    volatile,
  };
  return { column, sql };
}

export function update(
  { schema, lineage }: RowContext,
  table: Table,
  column: Column,
  value: Expression,
  condition: Expression | null,
): string {
  lineage.set(table, column, value, condition);
  lineage.fireTriggers(table);
  const assignment = `${quote(schema, column.name)} = ${sqlOf(schema, value)}`;
  return `UPDATE ${quote(schema, table.name)} SET ${assignment}${whereSql(schema, condition)}`;
}

export function convert(context: RowContext, table: Table, condition: Expression | null): string[] | null {
  const column = pickOrNull(context.random, convertible(table));
  return column && [update(context, table, column, randomConversion(context.random, column), condition)];
}

/** Adds a column and computes it from another, which it sometimes replaces. */
export function backfill(context: RowContext, table: Table, condition: Expression | null): string[] {
  const { random, schema } = context;
  const source = random.pick(readable(table));
  const { kind, value } = randomDerivation(random, source);
  const column = { ...randomColumn(random, table, kind), isRequired: false };
  const isReplaced = droppable(schema, table).includes(source) && random.chance(0.3);
  return [
    ...addColumn(context, table, column),
    update(context, table, column, value, condition),
    ...(isReplaced ? drop(schema, table, source) : []),
  ];
}

export function backfillStamps(context: RowContext, table: Table, volatile: keyof typeof STAMPS): string[] {
  const { random, schema } = context;
  const { column, sql } = randomStamp(context, table, volatile);
  const condition = random.chance(0.25) ? randomCondition(random, table) : null;
  const statements = [
    ...addColumn(context, table, column),
    update(context, table, column, () => sql, condition),
  ];
  if (volatile === 'clock' || random.chance(0.5)) return statements;
  const name = `unique_${column.id}`;
  schema.features.push({ kind: 'unique-index', name, table: table.name, columns: [column.id] });
  const indexed = `${quote(schema, table.name)} (${quote(schema, column.name)})`;
  return [...statements, `CREATE UNIQUE INDEX ${name} ON ${indexed}`];
}

export function deleteRows({ schema, lineage }: RowContext, table: Table, condition: Expression): string[] {
  lineage.delete(table, condition);
  return [`DELETE FROM ${quote(schema, table.name)}${whereSql(schema, condition)}`];
}

export function deleteDuplicates({ random, schema, lineage }: RowContext, table: Table): string[] | null {
  const column = pickOrNull(random, convertible(table));
  if (column === null || table.identity.length > 1) return null;
  const [name, [key, grouped]] = [
    quote(schema, table.name),
    namesOf(schema, table, [...table.identity, column.id]),
  ];
  lineage.giveUp(table);
  lineage.cascadeFrom(table);
  return [`DELETE FROM ${name} WHERE ${key} NOT IN (SELECT min(${key}) FROM ${name} GROUP BY ${grouped})`];
}

/** Returns a condition that rows of the other side meet, and none of the migrating side. */
export function newerCondition(context: RowContext, table: Table): Expression | null {
  const { random, schema, database, newerValues } = context;
  const candidates = readable(table).flatMap((column) =>
    (newerValues.get(column.id) ?? []).map((literal) => expressionOf(`? = ${literal}`, column)),
  );
  const condition = pickOrNull(random, candidates);
  const matches = `SELECT 1 FROM ${quote(schema, table.name)}${whereSql(schema, condition)}`;
  return database.rows(matches).length === 0 ? condition : null;
}

/** Rebuilds the table, and computes one column while it copies the rows. */
function rebuildComputing(context: RowContext, table: Table, column: Column, value: Expression): string[] {
  context.lineage.set(table, column, value);
  const change = (): string[] => {
    if (!table.columns.includes(column)) table.columns.push(column);
    return [];
  };
  return rebuildWith(context, table, change, new Map([[column.id, sqlOf(context.schema, value)]]));
}

/** Adds a NOT NULL column without a default, or makes an old column NOT NULL. */
export function computeRequired(context: RowContext, table: Table): string[] {
  const { random, schema } = context;
  // A rebuild runs no trigger, so it must not change what a virtual table has indexed.
  const indexed = schema.features.filter(hasVirtualTable).flatMap(({ columns }) => columns);
  const optional = convertible(table).filter(({ id, isRequired }) => !isRequired && !indexed.includes(id));
  const old = random.chance(0.35) ? pickOrNull(random, optional) : null;
  const source = old ?? random.pick(readable(table));
  const { kind, value } = old
    ? { kind: old.kind, value: expressionOf('?', old) }
    : randomDerivation(random, source);
  const column = old ?? optionalColumn(context, table, kind as DataKind);
  const fallback = otherDefault(random, kind, null) ?? "x''";
  Object.assign(column, { isRequired: true, nullShare: 0 });
  return rebuildComputing(context, table, column, (sql) => `coalesce(${value(sql)}, ${fallback})`);
}

/** Adds a column whose default is an expression. The old rows get that default, or a value of their own. */
export function computeDefault(context: RowContext, table: Table): string[] {
  const { random } = context;
  const { column, sql } = randomStamp(context, table, random.pick(['clock', 'clock', 'random']));
  Object.assign(column, { defaultValue: `(${sql})`, isRequired: random.chance(0.5) });
  if (random.chance(0.4)) {
    const add = (): string[] => {
      table.columns.push(column);
      return [];
    };
    return rebuildWith(context, table, add);
  }
  const template =
    column.kind === 'moment' ? '1700000000 + length(quote(?))' : "'2024-01-' || length(quote(?))";
  const value = expressionOf(template, random.pick(readable(table)));
  return rebuildComputing(context, table, { ...column, volatile: undefined }, value);
}

/** Gives the old rows one value and later rows another, by changing a new column's default. */
export function changeNewDefault(context: RowContext, table: Table): string[] {
  const { random } = context;
  const column = optionalColumn(context, table, random.pick(['flag', 'status', 'integer']));
  const first = otherDefault(random, column.kind, null)!;
  column.defaultValue = first;
  const statements = addColumn(context, table, column);
  context.lineage.set(table, column, () => first);
  column.defaultValue = otherDefault(random, column.kind, first);
  return [...statements, ...rebuildWith(context, table, () => [])];
}

/** Returns one of the table's parents, and the SQL that joins the two. */
export function randomJoin(
  { random, schema }: RowContext,
  child: Table,
): { parent: Table; on: string } | null {
  const references = child.columns.filter(({ parent }) => parent !== undefined);
  const reference = pickOrNull(random, references);
  if (reference === null) return null;
  const parent = tableOf(schema, reference.parent!.table)!;
  const key = `${quote(schema, parent.name)}.${namesOf(schema, parent, parent.identity)}`;
  return { parent, on: `${key} = ${quote(schema, child.name)}.${quote(schema, reference.name)}` };
}

/** Copies a value from each row's parent, or counts each parent's children. */
export function backfillByJoin(context: RowContext, child: Table): string[] | null {
  const { random, schema, lineage } = context;
  const join = randomJoin(context, child);
  if (join === null) return null;
  const { parent, on } = join;
  const [children, parents] = [quote(schema, child.name), quote(schema, parent.name)];
  const derived = randomDerivation(random, random.pick(readable(parent)));
  const value = derived.value(({ name }) => `${parents}.${quote(schema, name)}`);
  const [table, kind, sql] = random.pick<[Table, DataKind, string]>([
    [child, derived.kind, `(SELECT ${value} FROM ${parents} WHERE ${on})`],
    [child, derived.kind, `${value} FROM ${parents} WHERE ${on}`],
    [parent, 'integer', `(SELECT count(*) FROM ${children} WHERE ${on})`],
  ]);
  const column = optionalColumn(context, table, kind);
  lineage.giveUp(table);
  return [...addColumn(context, table, column), update(context, table, column, () => sql, null)];
}

/** Inserts constant rows. Their integer keys are fixed, or left to SQLite. */
export function seed({ random, schema, database, lineage }: RowContext, table: Table): string[] | null {
  const writes = seedRows(random, database, schema, table, 1 + random.below(3));
  if (writes.length === 0) return null;
  if (lineage.hasSource(table)) lineage.giveUp(table);
  lineage.fireTriggers(table);
  const key = table.columns.find(({ id }) => id === table.identity[0])!;
  const omitted = hasIntegerKey(table) && key.parent === undefined && random.chance(0.5) ? key.id : null;
  const rows = writes.map((write) => {
    const values = Object.entries(write.values).filter(
      ([id]) => id !== omitted || table.columns.length === 1,
    );
    return { ...write, values: Object.fromEntries(values) };
  });
  const verb = random.pick(['INSERT', 'INSERT', 'INSERT OR IGNORE']);
  return writesSql(schema, rows).map((sql) => sql.replace('INSERT', verb));
}

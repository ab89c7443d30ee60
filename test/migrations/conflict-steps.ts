/** Generates the steps with conflict clauses. What they do to a row depends on the rows that are there. */
import { pickOrNull, requiredColumn, tableWith } from './applications.ts';
import { convertible, randomCondition, randomConversion, readable } from './expressions.ts';
import { hasVirtualTable } from './features.ts';
import { type RowContext, sqlOf } from './row-steps.ts';
import { createTableSql, namesOf, quote, type Table } from './schema.ts';
import { takeName } from './table-steps.ts';
import { readRows, seedRows, writeSql } from './writes.ts';

/** Inserts a constant row under a key that exists, or that only the other side has. It may repeat the old values. */
export function upsert(context: RowContext, table: Table): string[] | null {
  const { random, schema, database, lineage, newerValues } = context;
  if (table.key === 'none' || table.columns.some(({ volatile }) => volatile)) return null;
  const ids = table.columns.map(({ id }) => id);
  const old = pickOrNull(random, readRows(database, schema, table, ids));
  const [fresh] = seedRows(random, database, schema, table, 1);
  if (old === null || fresh === undefined) return null;
  const isNewer = random.chance(0.3);
  const key = table.identity.map((id) => [id, (isNewer && newerValues.get(id)?.[0]) || old[id]]);
  const values = { ...(random.chance(0.5) ? old : fresh.values), ...Object.fromEntries(key) };
  const insert = writeSql(schema, { ...fresh, values })!;
  const [last] = namesOf(schema, table, ids.slice(-1));
  // REPLACE runs no trigger for the row that it deletes, so it would leave that row in a virtual table.
  const isIndexed = schema.features.some((one) => one.table === table.name && hasVirtualTable(one));
  const verbs = ['INSERT OR IGNORE', ...(isIndexed ? [] : ['INSERT OR REPLACE', 'REPLACE'])];
  lineage.giveUp(table);
  lineage.fireTriggers(table);
  lineage.cascadeFrom(table);
  return [
    random.pick([
      ...verbs.map((verb) => insert.replace('INSERT', verb)),
      `${insert} ON CONFLICT DO NOTHING`,
      `${insert} ON CONFLICT DO UPDATE SET ${last} = excluded.${last}`,
    ]),
  ];
}

/** Keeps one row for each value of a column. The clause is in the statement, or only in the table's definition. */
export function keepOnePerValue(context: RowContext, from: Table): string[] {
  const { random, schema, lineage } = context;
  const table = tableWith(takeName(context), 'without-rowid', [requiredColumn(random, 'initial', 'code')]);
  table.columns.push(requiredColumn(random, 'example', 'text'));
  schema.tables.push(table);
  lineage.giveUp(table);
  const value = `quote(${quote(schema, random.pick(readable(from)).name)})`;
  const rows = `SELECT substr(${value}, 2, 1), ${value} FROM ${quote(schema, from.name)} ORDER BY 2`;
  const [create, into] = [createTableSql(schema, table), `INTO ${quote(schema, table.name)} ${rows}`];
  const action = random.pick(['IGNORE', 'REPLACE']);
  return random.chance(0.5)
    ? [create, `INSERT OR ${action} ${into}`]
    : [create.replace('PRIMARY KEY', `$& ON CONFLICT ${action}`), `INSERT ${into}`];
}

/** Converts a NOT NULL column, except in the rows for which the new value is NULL. */
export function updateOrIgnore({ random, schema, lineage }: RowContext, table: Table): string[] | null {
  const required = convertible(table).filter(({ isRequired }) => isRequired);
  const column = pickOrNull(random, required);
  if (column === null) return null;
  const [value, condition] = [randomConversion(random, column), randomCondition(random, table)];
  lineage.set(table, column, value, condition);
  lineage.fireTriggers(table);
  const assigned = `CASE WHEN ${sqlOf(schema, condition)} THEN ${sqlOf(schema, value)} END`;
  return [`UPDATE OR IGNORE ${quote(schema, table.name)} SET ${quote(schema, column.name)} = ${assigned}`];
}

/** Reads what a deployment needs to know about one side's schema. */
import { CURSOR_TABLE } from '../../../../src/register/deployment.ts';
import { sqlSide } from '../../diff/engine-side.ts';
import { readSchema, type Schema, type SchemaObject, type TableShape } from '../../diff/schema.ts';
import { type DiffSide, queryOne } from '../../diff/side.ts';
import { isSameName } from '../../../engine/sql/names.ts';
import { shadowOwners } from '../../../engine/sql/virtual-table-definition.ts';
import { type Connectable, withConnection } from './sql.ts';

export interface SideSchema extends Schema {
  /** The AUTOINCREMENT counters, by table. */
  readonly counters: readonly (readonly [string, bigint])[];
}

const COUNTERS = "SELECT name, seq FROM sqlite_sequence WHERE typeof(seq) = 'integer'";

export function inspect(engine: Connectable): Promise<SideSchema> {
  return withConnection(engine, { readonly: true }, (connection) => readSideSchema(sqlSide(connection)));
}

export async function readSideSchema(side: DiffSide): Promise<SideSchema> {
  const schema = await readSchema(side);
  const counters = schema.tables.has('sqlite_sequence') ? await queryOne(side, COUNTERS) : [];
  return { ...schema, counters: counters.map(([name, seq]) => [String(name), seq as bigint]) };
}

/** Returns the ordinary tables and the shadow tables. */
export function userTables({ tables }: Schema): readonly TableShape[] {
  return [...tables.values()].filter(({ name }) => !/^sqlite_/i.test(name) && name !== CURSOR_TABLE);
}

export function findTable(schema: Schema, name: string): TableShape | undefined {
  return userTables(schema).find((table) => isSameName(table.name, name));
}

export function columnNames({ columns }: TableShape): readonly string[] {
  return columns.map(({ name }) => name);
}

export function virtualTables({ objects, tables }: Schema): readonly SchemaObject[] {
  return objects.filter(({ type, name }) => type === 'table' && !tables.has(name));
}

/** Returns the name of a shadow table's virtual table, or the name of any other table. */
export function ownerOf(schema: Schema, { name, isShadow }: TableShape): string {
  return (isShadow ? shadowOwners(schema.objects)(name) : null) ?? name;
}

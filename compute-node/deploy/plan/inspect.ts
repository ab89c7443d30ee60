/** Reads what a deployment needs to know about one side's schema. */
import { CURSOR_TABLE } from '../../../src/register/deployment.ts';
import { sqlSide } from '../../diff/engine-side.ts';
import { readSchema, type Schema, type SchemaObject, type TableShape } from '../../diff/schema.ts';
import { type DiffSide, queryOne } from '../../diff/side.ts';
import { isSameName } from '../../engine/sql/names.ts';
import { shadowOwners } from '../../engine/sql/virtual-table-definition.ts';
import { type Connectable, withConnection } from './sql.ts';

export interface ForeignKey {
  readonly child: string;
  readonly parent: string;
  /** The columns of the child, and those of the parent to which they refer. */
  readonly from: readonly string[];
  readonly to: readonly string[];
  readonly onDelete: string;
  readonly onUpdate: string;
}

export interface SideSchema extends Schema {
  readonly foreignKeys: readonly ForeignKey[];
  /** The AUTOINCREMENT counters, by table. */
  readonly counters: readonly (readonly [string, bigint])[];
}

const FOREIGN_KEYS = `
  SELECT s.name, k."table", json_group_array(k."from" ORDER BY k.seq), json_group_array(k."to" ORDER BY k.seq),
         k.on_delete, k.on_update
    FROM sqlite_schema AS s, pragma_foreign_key_list(s.name) AS k
   WHERE s.type = 'table' AND s.rootpage > 0 GROUP BY s.name, k.id`;
const COUNTERS = "SELECT name, seq FROM sqlite_sequence WHERE typeof(seq) = 'integer'";

export function inspect(engine: Connectable): Promise<SideSchema> {
  return withConnection(engine, { readonly: true }, (connection) => readSideSchema(sqlSide(connection)));
}

export async function readSideSchema(side: DiffSide): Promise<SideSchema> {
  const schema = await readSchema(side);
  const foreignKeys = (await queryOne(side, FOREIGN_KEYS)).map((row): ForeignKey => {
    const [child = '', parent = '', from = '', to = '', onDelete = '', onUpdate = ''] = row.map(String);
    const named: readonly (string | null)[] = JSON.parse(to);
    const columns = named.includes(null) ? (findTable(schema, parent)?.keyColumns ?? []) : named.map(String);
    return { child, parent, from: JSON.parse(from), to: columns, onDelete, onUpdate };
  });
  const counters = schema.tables.has('sqlite_sequence') ? await queryOne(side, COUNTERS) : [];
  return { ...schema, foreignKeys, counters: counters.map(([name, seq]) => [String(name), seq as bigint]) };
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

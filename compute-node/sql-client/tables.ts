/** Lists a volume's tables and their columns. */
import { shadowTest, VIRTUAL_TABLES } from '../engine/sql/virtual-table-definition.ts';
import { type DumpSource, query } from './sql-client.ts';

type TableKind = 'table' | 'view' | 'virtual' | 'shadow';

interface TableInfo {
  readonly name: string;
  readonly kind: TableKind;
}

/** Returns the tables and views of the main schema, except SQLite's internal ones. */
export async function listTables(client: DumpSource): Promise<readonly TableInfo[]> {
  const rows = await query(
    client,
    "SELECT name, type FROM pragma_table_list WHERE schema = 'main' AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' ORDER BY name",
  );
  const isShadow = shadowTest(await query(client, VIRTUAL_TABLES));
  return rows.map(([name, kind]) => ({
    name: String(name),
    kind: kind === 'shadow' && !isShadow(String(name)) ? 'table' : (kind as TableKind),
  }));
}

export interface InsertableColumn {
  readonly name: string;
  /** The declared type. */
  readonly type: string;
}

/** Returns the columns that an INSERT may name, in order. The list is empty if the table does not exist. */
export async function tableColumns(client: DumpSource, table: string): Promise<readonly InsertableColumn[]> {
  const rows = await query(
    client,
    'SELECT name, type FROM pragma_table_xinfo(?) WHERE hidden = 0 ORDER BY cid',
    [table],
  );
  return rows.map(([name, type]) => ({ name: String(name), type: String(type ?? '') }));
}

export async function generatedColumns(client: DumpSource, table: string): Promise<readonly string[]> {
  const rows = await query(client, 'SELECT name FROM pragma_table_xinfo(?) WHERE hidden > 1', [table]);
  return rows.map(([name]) => String(name));
}

export async function insertableColumns(client: DumpSource, table: string): Promise<readonly string[]> {
  return (await tableColumns(client, table)).map(({ name }) => name);
}

/** The names in a volume's schema, for the shell's completion. */
import { query, type SqlClient } from '../../compute-node/sql-client/sql-client.ts';
import { foldName } from '../../compute-node/engine/sql/names.ts';
import { shadowTest, VIRTUAL_TABLES } from '../../compute-node/engine/sql/virtual-table-definition.ts';

export interface SchemaNames {
  readonly tables: readonly string[];
  /** The columns of each table, keyed by its folded name. */
  readonly columns: ReadonlyMap<string, readonly string[]>;
  /** The names of all volumes in the cluster. */
  readonly volumes: readonly string[];
}

export const NO_NAMES: SchemaNames = { tables: [], columns: new Map(), volumes: [] };

/** Loads the table and column names for tab completion. */
export async function loadNames(client: SqlClient): Promise<Omit<SchemaNames, 'volumes'>> {
  const rows = await query(
    client,
    `SELECT l.name, c.name FROM pragma_table_list AS l JOIN pragma_table_xinfo(l.name) AS c
     WHERE l.schema = 'main' AND c.hidden <> 1`,
  );
  const isShadow = shadowTest(await query(client, VIRTUAL_TABLES));
  const columns = new Map<string, string[]>();
  const tables = new Set<string>();
  for (const [table, column] of rows) {
    const name = String(table);
    if (isShadow(name)) continue;
    if (!name.startsWith('sqlite_')) tables.add(name);
    columns.getOrInsert(foldName(name), []).push(String(column));
  }
  return { tables: [...tables].sort(), columns };
}

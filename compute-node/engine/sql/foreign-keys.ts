/** Reads the foreign keys of a database. The caller runs the query on its own kind of connection. */

export interface ForeignKey {
  readonly child: string;
  /** The key's number in `PRAGMA foreign_key_check`. */
  readonly id: number;
  /** The parent and its columns are spelled as in their definition, if they exist. */
  readonly parent: string;
  readonly from: readonly string[];
  /** The parent's columns. If the key names none, they are the parent's primary key. */
  readonly to: readonly string[];
  /** True if the parent is an ordinary table with a column for each of `from`. */
  readonly hasParent: boolean;
  readonly onDelete: string;
  readonly onUpdate: string;
}

/** Returns a query with one row for each key. `schema` is `main` or `temp`, and `filter` is a condition on the child's entry `s`. */
export function foreignKeysQuery(schema = 'main', filter = '1'): string {
  return `SELECT s.name, k.id, coalesce(p.name, k."table"), json_group_array(k."from" ORDER BY k.seq),
      json_group_array(coalesce(c.name, k."to") ORDER BY k.seq), count(c.name), k.on_delete, k.on_update
    FROM ${schema}.sqlite_schema s, pragma_foreign_key_list(s.name, '${schema}') k
      LEFT JOIN ${schema}.sqlite_schema p ON p.type = 'table' AND p.rootpage > 0 AND p.name = k."table" COLLATE NOCASE
      LEFT JOIN pragma_table_xinfo(p.name, '${schema}') c ON coalesce(c.name = k."to" COLLATE NOCASE, c.pk = k.seq + 1)
    WHERE s.type = 'table' AND s.rootpage > 0 AND ${filter} GROUP BY s.name, k.id`;
}

export function foreignKeyOf(row: readonly unknown[]): ForeignKey {
  const [child = '', id, parent = '', fromJson = '', toJson = '', found, onDelete = '', onUpdate = ''] =
    row.map(String);
  const from: readonly string[] = JSON.parse(fromJson);
  const to = (JSON.parse(toJson) as (string | null)[]).filter((name) => name !== null);
  return {
    child,
    id: Number(id),
    parent,
    from,
    to,
    hasParent: Number(found) === from.length,
    onDelete,
    onUpdate,
  };
}

export function hasAction({ onDelete, onUpdate }: ForeignKey): boolean {
  return onDelete !== 'NO ACTION' || onUpdate !== 'NO ACTION';
}

/** Returns true for an ON DELETE or ON UPDATE action that changes or deletes child rows. */
export function changesChildren(action: string): boolean {
  return /^(?:CASCADE|SET)/.test(action);
}

/** Finds the rows to which a row refers by their primary key. */
import { isSameName } from '../../engine/sql/names.ts';
import { type ComparedTable, textOfRow } from '../rows.ts';
import type { SchemaOnSide } from '../schema.ts';
import { queryOne, type Row } from '../side.ts';

export interface Reference {
  readonly parent: string;
  /** Returns the text of the parent's key. */
  keyIn(row: Row): string;
}

export async function referencesOf(
  { side, schema }: SchemaOnSide,
  { name, columns }: ComparedTable,
): Promise<readonly Reference[]> {
  const sql = 'SELECT id, "table", "from", "to" FROM pragma_foreign_key_list(?1) ORDER BY id, seq';
  const rows = await queryOne(side, sql, [name]);
  return [...new Set(rows.map(([id]) => id))].flatMap((id): Reference[] => {
    const parts = rows.filter(([one]) => one === id);
    const parent = [...schema.tables.values()].find((one) => isSameName(one.name, String(parts[0]?.[1])));
    const places = (parent?.keyColumns ?? []).map((key, at) => {
      const part = parts.find(([, , , to], seq) => (to === null ? seq === at : isSameName(String(to), key)));
      return part === undefined ? -1 : columns.findIndex((column) => isSameName(column, String(part[2])));
    });
    if (parent === undefined || places.length === 0 || places.includes(-1)) return [];
    return [{ parent: parent.name, keyIn: (row) => textOfRow(places.map((at) => row[at] ?? null)) }];
  });
}

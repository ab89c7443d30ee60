/** A table's foreign keys, and the filters that find the row which a key refers to. */
import { execute } from '../../api/sql.ts';
import { text } from '../../api/value.ts';
import type { Cell } from '../../grid/cell.ts';

interface EqualityFilter {
  readonly column: string;
  readonly operator: 'is';
  readonly value: string;
}

export interface ForeignKey {
  readonly parent: string;
  /** `index` is the position of a column in the child table, and `to` the name of its parent column. */
  readonly columns: readonly { readonly index: number; readonly to: string }[];
}

/** A key may spell names in another case, and without column names it refers to the primary key. */
const FOREIGN_KEYS = `
SELECT f.id, t.name, c.cid, p.name
FROM pragma_foreign_key_list(?1) f
JOIN sqlite_schema t ON t.type = 'table' AND t.name = f."table" COLLATE NOCASE
JOIN pragma_table_xinfo(?1) c ON c.name = f."from" COLLATE NOCASE
JOIN pragma_table_xinfo(t.name) p ON iif(f."to" IS NULL, p.pk = f.seq + 1, p.name = f."to" COLLATE NOCASE)
ORDER BY f.id, f.seq`;

export async function readForeignKeys(
  source: string,
  table: string,
  signal: AbortSignal,
): Promise<readonly ForeignKey[]> {
  const { rows } = await execute(source, FOREIGN_KEYS, [text(table)], signal);
  const keys = new Map<string, ForeignKey>();
  for (const row of rows) {
    const [id = '', parent = '', index, to = ''] = row.map((value) =>
      'value' in value ? String(value.value) : '',
    );
    keys.set(id, { parent, columns: [...(keys.get(id)?.columns ?? []), { index: Number(index), to }] });
  }
  return [...keys.values()];
}

/** Returns null if a value of the key is NULL, a blob, or too long for the grid. */
export function parentFilters(
  { columns }: ForeignKey,
  cells: readonly Cell[],
): readonly EqualityFilter[] | null {
  const filters: EqualityFilter[] = [];
  for (const { index, to } of columns) {
    const cell = cells[index];
    if (cell === undefined || !('text' in cell) || (cell.type === 'text' && cell.isCut)) return null;
    filters.push({ column: to, operator: 'is', value: cell.text });
  }
  return filters;
}

/** A table's foreign keys, and the filters that find the row which a key refers to. */
import { execute } from '../../api/sql.ts';
import { text, type Value } from '../../api/value.ts';
import type { Filter } from './filter-sql.ts';
import { valueSql } from './literal.ts';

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

/** `values` are those of the key's columns, in their order. */
export function parentFilters({ columns }: ForeignKey, values: readonly Value[]): readonly Filter[] {
  return columns.map(({ to: column }, i) => {
    const value = values[i]!;
    const filter = {
      column,
      operator: 'is',
      value: value.type === 'text' ? value.value : valueSql(value),
    } as const;
    return value.type === 'blob' ? { ...filter, as: 'blob' } : filter;
  });
}

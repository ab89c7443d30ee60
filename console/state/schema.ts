/** The tables of what is shown: screens list them, the editor completes them, Ctrl+K finds them. */
import { useLayoutEffect } from 'preact/hooks';
import { execute } from '../api/sql.ts';
import type { Value } from '../api/value.ts';
import { revision } from './revision.ts';
import { Store, useStore } from './store.ts';

export interface TableColumn {
  readonly name: string;
  readonly type: string;
  /** Its place in the primary key, from 1; 0: no part of it. */
  readonly keyPlace: number;
  readonly isNotNull: boolean;
  /** SQLite computes it. */
  readonly isGenerated: boolean;
  readonly defaultSql: string | null;
}

export interface Table {
  readonly name: string;
  readonly kind: 'table' | 'view' | 'virtual';
  /** Its rows are found by their primary key alone. */
  readonly isWithoutRowid: boolean;
  readonly columns: readonly TableColumn[];
}

export interface Schema {
  /** VOLUME or VOLUME@WHEN. */
  readonly source: string;
  readonly tables: readonly Table[];
  readonly error: Error | null;
}

/** The last one read: it is shown while it is read again. */
const schema = new Store<Schema | null>(null);

/** A view of a table that is gone has no columns, and asking for them would fail the whole statement. */
const TABLES = `
SELECT l.name, l.type, l.wr, c.name, c.type, c.pk, c."notnull", c.hidden, c.dflt_value
FROM pragma_table_list l JOIN pragma_table_xinfo(l.name) c
WHERE l.schema = 'main' AND l.type <> 'shadow' AND l.ncol > 0 AND l.name NOT LIKE 'sqlite\\_%' ESCAPE '\\'
ORDER BY l.name COLLATE NOCASE, c.cid`;

/** Of a virtual table's hidden columns; generated ones have 2 and 3. */
const HIDDEN = '1';

let lastReading = 0;

async function readSchema(source: string): Promise<void> {
  const reading = ++lastReading;
  const read = await execute(source, TABLES).then(
    ({ rows }): Schema => ({ source, tables: tablesOf(rows), error: null }),
    (error: Error): Schema => ({ source, tables: [], error }),
  );
  if (reading === lastReading) schema.set(read);
}

/** null: not read yet. */
export function useSchema(source: string): Schema | null {
  const known = useStore(schema);
  const version = useStore(revision);
  useLayoutEffect(() => void readSchema(source), [source, version]);
  return known?.source === source ? known : null;
}

function tablesOf(rows: readonly (readonly Value[])[]): readonly Table[] {
  const tables = new Map<string, Table & { columns: TableColumn[] }>();
  for (const row of rows) {
    const [table, kind, wr, name, type, pk, notNull, hidden, defaultSql] = row.map(plain);
    if (hidden === HIDDEN) continue;
    const known = tables.get(table!) ?? {
      name: table!,
      kind: kind as Table['kind'],
      isWithoutRowid: wr === '1',
      columns: [],
    };
    tables.set(table!, known);
    known.columns.push({
      name: name!,
      type: type ?? '',
      keyPlace: Number(pk),
      isNotNull: notNull === '1',
      isGenerated: hidden !== '0',
      defaultSql: defaultSql ?? null,
    });
  }
  return [...tables.values()];
}

function plain(value: Value): string | null {
  return value.type === 'null' || value.type === 'blob' ? null : String(value.value);
}

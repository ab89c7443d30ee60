/** Loads the current schema for the table list, the editor's completion and Ctrl+K. */
import { useLayoutEffect } from 'preact/hooks';
import { shadowTest } from '../../compute-node/engine/sql/virtual-table-definition.ts';
import { execute } from '../api/sql.ts';
import type { Value } from '../api/value.ts';
import { revision } from './revision.ts';
import { Store, useStore } from './store.ts';

export interface TableColumn {
  readonly name: string;
  readonly type: string;
  /** The column's position in the primary key, starting at 1, or 0 if it is not part of the key. */
  readonly keyPlace: number;
  readonly isNotNull: boolean;
  /** True if SQLite computes the value. */
  readonly isGenerated: boolean;
  readonly defaultSql: string | null;
}

export interface Table {
  readonly name: string;
  readonly kind: 'table' | 'view' | 'virtual';
  /** True for a WITHOUT ROWID table, whose rows are identified only by the primary key. */
  readonly isWithoutRowid: boolean;
  readonly columns: readonly TableColumn[];
}

export interface Schema {
  /** VOLUME or VOLUME@WHEN. */
  readonly source: string;
  readonly tables: readonly Table[];
  readonly error: Error | null;
}

/** The last schema that was read. It is shown while a reload is in progress. */
const schema = new Store<Schema | null>(null);

/** A view of a dropped table has no columns, and asking for them would fail the whole statement. */
const TABLES = `
SELECT l.name, l.type, l.wr, c.name, c.type, c.pk, c."notnull", c.hidden, c.dflt_value,
  CASE WHEN l.type = 'virtual' AND c.cid = 0 THEN (SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = l.name) END
FROM pragma_table_list l JOIN pragma_table_xinfo(l.name) c
WHERE l.schema = 'main' AND l.ncol > 0 AND l.name NOT LIKE 'sqlite\\_%' ESCAPE '\\'
ORDER BY l.name COLLATE NOCASE, c.cid`;

/** The `hidden` value of a virtual table's hidden columns. Generated columns have 2 or 3. */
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

/** Returns the schema, or null until it has been read. */
export function useSchema(source: string): Schema | null {
  const known = useStore(schema);
  const version = useStore(revision);
  useLayoutEffect(() => void readSchema(source), [source, version]);
  return known?.source === source ? known : null;
}

function tablesOf(rows: readonly (readonly Value[])[]): readonly Table[] {
  const tables = new Map<string, Table & { columns: TableColumn[] }>();
  const texts = rows.map((row) => row.map(plain));
  const isShadow = shadowTest(texts.map((row) => [row[0], row[9] ?? '']));
  for (const [table, kind, wr, name, type, pk, notNull, hidden, defaultSql] of texts) {
    if (hidden === HIDDEN || isShadow(table!)) continue;
    const known = tables.get(table!) ?? {
      name: table!,
      kind: kind === 'shadow' ? 'table' : (kind as Table['kind']),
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

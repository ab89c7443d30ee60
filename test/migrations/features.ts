/** Writes the SQL of indexes, views, triggers, and the virtual tables that triggers maintain. */
import { columnOf, type Feature, hasIntegerKey, namesOf, quote, type Schema, tableOf } from './schema.ts';

export const AUDIT_LOG = 'audit_log';

export interface FeatureSql {
  /** Creates and fills the feature's virtual table, if it has one. */
  readonly storage: readonly string[];
  /** The indexes, views and triggers, which a rebuild of the table must create again. */
  readonly objects: readonly { readonly type: string; readonly name: string; readonly sql: string }[];
}

export function isIndex({ kind }: Feature): boolean {
  return kind.endsWith('index');
}

export function hasVirtualTable({ kind }: Feature): boolean {
  return kind === 'external-search' || kind === 'copied-search' || kind === 'copied-rtree';
}

export function createFeatureSql(schema: Schema, feature: Feature): string[] {
  const { storage, objects } = featureSql(schema, feature);
  return [...storage, ...objects.map(({ sql }) => sql)];
}

export function dropFeatureSql(schema: Schema, feature: Feature): string[] {
  const drops = featureSql(schema, feature).objects.map(({ type, name }) => `DROP ${type} ${name}`);
  return hasVirtualTable(feature) ? [...drops, `DROP TABLE ${feature.name}`] : drops;
}

export function reindexSql({ name }: Feature): string {
  return `INSERT INTO ${name} (${name}) VALUES ('rebuild')`;
}

export function featureSql(schema: Schema, feature: Feature): FeatureSql {
  const { name, kind } = feature;
  const table = tableOf(schema, feature.table)!;
  const on = quote(schema, table.name);
  const columns = namesOf(schema, table, feature.columns);
  const [first] = columns;
  const [key] = namesOf(schema, table, table.identity);
  const of = (row: 'old' | 'new'): string => columns.map((column) => `${row}.${column}`).join(', ');
  const single = (type: string, sql: string): FeatureSql => ({ storage: [], objects: [{ type, name, sql }] });
  const trigger = (suffix: string, event: string, body: string) => ({
    type: 'TRIGGER',
    name: `${name}_${suffix}`,
    sql: `CREATE TRIGGER ${name}_${suffix} ${event} ON ${on} BEGIN ${body}; END`,
  });
  const mirror = (storage: string[], insert: string, remove: string): FeatureSql => ({
    storage,
    objects: [
      trigger('ai', 'AFTER INSERT', insert),
      trigger('ad', 'AFTER DELETE', remove),
      trigger('au', 'AFTER UPDATE', `${remove}; ${insert}`),
    ],
  });
  /** A virtual table with a copy of the columns, which finds the copy of a row by `link`. */
  const copy = (module: string, link: string, names: string): FeatureSql =>
    mirror(
      [
        `CREATE VIRTUAL TABLE ${name} USING ${module}`,
        `INSERT INTO ${name} (${link}, ${names}) SELECT ${key}, ${columns.join(', ')} FROM ${on}`,
      ],
      `INSERT INTO ${name} (${link}, ${names}) VALUES (new.${key}, ${of('new')})`,
      `DELETE FROM ${name} WHERE ${link} = old.${key}`,
    );

  switch (kind) {
    case 'index':
      return single('INDEX', `CREATE INDEX ${name} ON ${on} (${columns.join(', ')})`);
    case 'unique-index':
      return single('INDEX', `CREATE UNIQUE INDEX ${name} ON ${on} (${columns.join(', ')})`);
    case 'partial-index':
      return single('INDEX', `CREATE INDEX ${name} ON ${on} (${first}) WHERE ${first} IS NOT NULL`);
    case 'vector-index':
      return single('INDEX', `CREATE INDEX ${name} ON ${on} (libsql_vector_idx(${first}, 'dims=3'))`);
    case 'view':
      return single('VIEW', `CREATE VIEW ${name} AS SELECT ${key} AS ref, ${first} AS shown FROM ${on}`);
    case 'guard': {
      const body = `SELECT RAISE(ABORT, 'too long') WHERE length(new.${first}) > 5000`;
      return { storage: [], objects: [trigger('bi', 'BEFORE INSERT', body)] };
    }
    case 'audit': {
      const log = (action: string, row: string): string =>
        `INSERT INTO ${AUDIT_LOG} (action, ref, detail) VALUES ('${action}', ${row}.${key}, ${row}.${first})`;
      return {
        storage: [
          `CREATE TABLE IF NOT EXISTS ${AUDIT_LOG} (id INTEGER PRIMARY KEY, action TEXT, ref, detail)`,
        ],
        objects: [
          trigger('ai', 'AFTER INSERT', log('insert', 'new')),
          trigger('au', `AFTER UPDATE OF ${first}`, log('update', 'new')),
        ],
      };
    }
    case 'external-search': {
      const rowid = hasIntegerKey(table) ? columnOf(table, table.identity[0]!)!.name : 'rowid';
      const names = columns.join(', ');
      const options = `content='${table.name}'${rowid === 'rowid' ? '' : `, content_rowid='${rowid}'`}`;
      return mirror(
        [`CREATE VIRTUAL TABLE ${name} USING fts5(${names}, ${options})`, reindexSql(feature)],
        `INSERT INTO ${name} (rowid, ${names}) VALUES (new.${rowid}, ${of('new')})`,
        `INSERT INTO ${name} (${name}, rowid, ${names}) VALUES ('delete', old.${rowid}, ${of('old')})`,
      );
    }
    case 'copied-search':
      return hasIntegerKey(table)
        ? copy('fts5(words)', 'rowid', 'words')
        : copy('fts5(ref UNINDEXED, words)', 'ref', 'words');
    case 'copied-rtree':
      return copy('rtree(id, low, high)', 'id', 'low, high');
    default:
      return kind satisfies never;
  }
}

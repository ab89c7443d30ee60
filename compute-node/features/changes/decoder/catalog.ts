/**
 * Reads the schema of one state: its objects, and how each table's records are laid out. SQLite opens the
 * state's pages for this, and reports the columns.
 */
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { KeyColumn } from '../../../engine/database-file/record.ts';
import type { SchemaObject } from '../../diff/schema.ts';
import type { Tree } from '../../diff/trees.ts';
import type { SqlValue } from '../../../engine/api.ts';
import { isInternalName } from '../../../engine/sql/names.ts';
import { asDefault } from '../../../engine/sql/table-definition.ts';
import { shadowOwners } from '../../../engine/sql/virtual-table-definition.ts';
import { PlainDatabase } from '../../../engine/worker/sqlite/plain-database.ts';
import type { SqliteLibrary } from '../../../engine/worker/sqlite/sqlite-library.ts';
import { type Affinity, affinityOf } from '../../../engine/worker/sqlite/table-layout.ts';
import type { PlainFile } from '../../../engine/worker/vfs/plain-file.ts';
import { installVfs, type Vfs, VFS_NAME } from '../../../engine/worker/vfs/vfs.ts';
import type { StreamedColumn, StreamedTable } from '../format/encoder.ts';
import { pageCount, type StatePages } from './pages.ts';
import { type SqliteVersion, stampOf } from '../../../engine/database-file/sqlite-stamp.ts';
import { addedColumnValue } from '../../../engine/worker/stamps/added-columns.ts';
import { hasBuild, NEWEST_SQLITE } from '../../../engine/wasm/sqlite-builds.ts';

export interface StoredColumn extends StreamedColumn {
  /** The position of the column's value in a record, or ROWID_SLOT. */
  readonly slot: number;
  /** SQLite stores whole numbers in a REAL column as integers. */
  readonly isReal: boolean;
}

/** An INTEGER PRIMARY KEY is the rowid itself. */
export const ROWID_SLOT = -1;

export interface StoredTable extends StreamedTable {
  readonly sql: string;
  readonly columns: readonly StoredColumn[];
  readonly tree: Tree;
  /** True for a shadow table of a virtual table. */
  readonly isShadow: boolean;
}

export interface Catalog {
  /** The SQLite that has computed the state. Absent if that is empty. */
  readonly sqlite?: SqliteVersion;
  /** The objects that users have created, in the order of `sqlite_schema`. */
  readonly objects: readonly SchemaObject[];
  /** All tables that have a b-tree, including SQLite's own. */
  readonly tables: ReadonlyMap<string, StoredTable>;
  /** Every b-tree of the database. */
  readonly trees: readonly Tree[];
  /** The columns of each index, by its name, its definition and that of its table. */
  readonly indexes: ReadonlyMap<string, readonly KeyColumn[]>;
}

export const EMPTY_CATALOG: Catalog = { objects: [], tables: new Map(), trees: [], indexes: new Map() };

const AFFINITY_TYPES: Readonly<Record<Affinity, string>> = {
  text: 'TEXT',
  numeric: 'NUMERIC',
  real: 'REAL',
  none: '',
};
/** The values of `hidden` in PRAGMA table_xinfo. */
const ORDINARY = 0n;
const VIRTUAL = 2n;

/** Text is selected as bytes, because a schema need not be valid UTF-8. */
const OBJECTS = `
  SELECT rowid, type, CAST(name AS BLOB), CAST(tbl_name AS BLOB), CAST(sql AS BLOB), rootpage FROM sqlite_schema`;
const TABLE_KINDS = `SELECT CAST(name AS BLOB), wr, strict FROM pragma_table_list WHERE schema = 'main'`;
const COLUMNS = `
  SELECT CAST(c.name AS BLOB), CAST(c.type AS BLOB), CAST(c.dflt_value AS BLOB), c.pk, c.hidden
    FROM sqlite_schema AS s, pragma_table_xinfo(s.name) AS c WHERE s.rowid = ?1 ORDER BY c.cid`;
const KEY_INDEX_COLUMNS = `
  SELECT x.cid, x.coll, x."desc", x.key
    FROM sqlite_schema AS s, pragma_index_list(s.name) AS l, pragma_index_xinfo(l.name) AS x
   WHERE s.rowid = ?1 AND l.origin = 'pk' ORDER BY x.seqno`;
const INDEX_COLUMNS = `
  SELECT x.cid, x.coll, x."desc" FROM sqlite_schema AS s, pragma_index_xinfo(s.name) AS x
   WHERE s.rowid = ?1 ORDER BY x.seqno`;

export class CatalogReader {
  readonly #lib: SqliteLibrary;
  readonly #vfs: Vfs;
  /** The error of a page read, which cannot pass through SQLite. */
  #failure: unknown = null;
  /** The results of `#initialValue` during one read. Most tables have the same few defaults. */
  readonly #initialValues = new Map<string, SqlValue>();
  /** The stamp of the state that is being read. */
  #sqlite: SqliteVersion = NEWEST_SQLITE;

  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    this.#vfs = installVfs(lib, () => {});
  }

  /** Tables and indexes whose definition is the same as in `previous` are not inspected again. */
  read(pages: StatePages, previous: Catalog): Catalog {
    if (pageCount(pages) === 0) return EMPTY_CATALOG;
    const stamp = stampOf(pages.read(1));
    this.#sqlite = hasBuild(stamp) ? stamp : NEWEST_SQLITE;
    this.#failure = null;
    this.#vfs.expectPlain(this.#fileOf(pages));
    const db = PlainDatabase.open(this.#lib, 'file:state?immutable=1', VFS_NAME);
    try {
      const catalog = this.#inspect(db, previous.sqlite === this.#sqlite ? previous : EMPTY_CATALOG);
      if (this.#failure !== null) throw this.#failure;
      return catalog;
    } catch (error) {
      throw this.#failure ?? error;
    } finally {
      this.#initialValues.clear();
      db.close();
    }
  }

  #inspect(db: PlainDatabase, previous: Catalog): Catalog {
    const kinds = new Map(db.query(TABLE_KINDS).map(([name, ...kind]) => [text(name), kind]));
    const objects: SchemaObject[] = [];
    const tables = new Map<string, StoredTable>();
    const trees: Tree[] = [{ kind: 'rowid', rootPage: 1 }];
    const indexes = new Map<string, readonly KeyColumn[]>();
    const entries = db.query(OBJECTS);
    const ownerOf = shadowOwners(entries.map(([, , name, , sql]) => ({ name: text(name), sql: text(sql) })));
    for (const [id = null, type, nameBytes, table, sqlBytes, root] of entries) {
      const [name, sql, rootPage] = [text(nameBytes), text(sqlBytes), Number(root)];
      if (sql !== '' && !isInternalName(name))
        objects.push({ type: String(type), name, table: text(table), sql });
      if (rootPage === 0) continue;
      if (type === 'index') {
        const tableSql = tables.get(text(table))?.sql;
        const definition = `${name}\0${sql}\0${tableSql}`;
        const columns = previous.indexes.get(definition) ?? db.query(INDEX_COLUMNS, [id]).map(keyColumn);
        if (tableSql !== undefined) indexes.set(definition, columns);
        trees.push({ kind: 'key', rootPage, columns });
        continue;
      }
      const [withoutRowid, strict] = kinds.get(name) ?? [];
      const known = previous.tables.get(name);
      const layout = known?.sql === sql ? known : this.#layoutOf(db, id, withoutRowid === 1n, strict === 1n);
      const tree = { ...layout.tree, rootPage };
      tables.set(name, {
        name,
        sql,
        columns: layout.columns,
        key: layout.key,
        tree,
        isShadow: ownerOf(name) !== null,
      });
      trees.push(tree);
    }
    return { sqlite: this.#sqlite, objects, tables, trees, indexes };
  }

  #layoutOf(
    db: PlainDatabase,
    id: SqlValue,
    isWithoutRowid: boolean,
    isStrict: boolean,
  ): Pick<StoredTable, 'columns' | 'key' | 'tree'> {
    const declared = db.query(COLUMNS, [id]).map(([name, type, initial, keyPlace, hidden], cid) => {
      return {
        cid,
        name: text(name),
        type: text(type),
        initial: text(initial),
        keyPlace: Number(keyPlace),
        hidden,
      };
    });
    const keyIndex = db.query(KEY_INDEX_COLUMNS, [id]);
    // A WITHOUT ROWID table is stored as its key's index, which begins with the key columns.
    const stored = isWithoutRowid
      ? keyIndex.map(([cid]) => Number(cid))
      : declared.filter(({ hidden }) => hidden !== VIRTUAL).map(({ cid }) => cid);
    const ordinary = declared.filter(({ hidden }) => hidden === ORDINARY);
    const key = ordinary.filter(({ keyPlace }) => keyPlace > 0).sort((a, b) => a.keyPlace - b.keyPlace);
    const columns = ordinary.map(({ cid, name, type, initial, keyPlace }): StoredColumn => {
      const affinity = affinityOf(type, isStrict);
      // An INTEGER PRIMARY KEY is the only primary key without an index.
      const slot = keyPlace > 0 && keyIndex.length === 0 ? ROWID_SLOT : stored.indexOf(cid);
      return {
        name,
        declaredType: type,
        slot,
        isReal: affinity === 'real',
        isUntyped: affinity === 'none',
        initial: this.#initialValue(db, initial, affinity),
      };
    });
    const tree: Tree = isWithoutRowid
      ? { kind: 'key', rootPage: 0, columns: keyIndex.filter((row) => row[3] === 1n).map(keyColumn) }
      : { kind: 'rowid', rootPage: 0 };
    return { columns, key: key.map((column) => ordinary.indexOf(column)), tree };
  }

  /** Finds what the SQLite that has computed the state reads from a record that lacks the column. */
  #initialValue(db: PlainDatabase, defaultSql: string, affinity: Affinity): SqlValue {
    if (defaultSql === '') return null;
    const value = addedColumnValue(
      this.#sqlite,
      `${AFFINITY_TYPES[affinity]} DEFAULT ${asDefault(defaultSql)}`,
    );
    // A column whose default is not constant cannot be added to existing rows.
    if (value === null) return null;
    return this.#initialValues.getOrInsertComputed(value, () => db.query(`SELECT ${value}`)[0]?.[0] ?? null);
  }

  #fileOf(pages: StatePages): PlainFile {
    return {
      sizeBytes: pageCount(pages) * PAGE_SIZE_BYTES,
      read: (into, offset) => {
        try {
          const at = offset % PAGE_SIZE_BYTES;
          into.set(pages.read(Math.floor(offset / PAGE_SIZE_BYTES) + 1).subarray(at, at + into.length));
          return true;
        } catch (error) {
          this.#failure ??= error;
          throw error;
        }
      },
      // The file is opened as immutable, so SQLite never calls these.
      write: () => {},
      truncate: () => {},
    };
  }
}

function keyColumn([cid, collation, isDescending]: readonly SqlValue[]): KeyColumn {
  return { name: String(cid), collation: String(collation ?? 'BINARY'), isDescending: isDescending === 1n };
}

function text(bytes: SqlValue | undefined): string {
  return bytes instanceof Uint8Array ? Buffer.from(bytes).toString() : '';
}

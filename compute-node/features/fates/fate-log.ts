/**
 * Collects the rows that one transaction deletes or gives another key, and derives their fates
 * (database-file/row-fates.ts). An insert needs no key: a row that has a deleted row's key afterwards, and that did
 * not move there, is new.
 */
import { MIB } from '../../../src/base/limits.ts';
import type { SqlValue } from '../../engine/api.ts';
import type { RawValue } from '../../engine/database-file/record.ts';
import { type RowFate, type RowFates, type RowKey, rowKeyOf } from '../../engine/database-file/row-fates.ts';
import { shadowTest, VIRTUAL_TABLES } from '../../engine/sql/virtual-table-definition.ts';
import { OPERATION, PreupdateHook, type RowListener } from '../../engine/worker/sqlite/preupdate-hook.ts';
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';

/** The log has room for about 250,000 rows with short keys. */
const MAX_LOG_BYTES = 32 * MIB;
const ENTRY_BYTES = 120;
const VALUE_TYPE = { integer: 1, real: 2, text: 3, blob: 4 } as const;

/** Only a WITHOUT ROWID table is an index itself. An INTEGER PRIMARY KEY has no index. */
const KEYS = `
  SELECT s.name, EXISTS (SELECT 1 FROM pragma_index_xinfo(s.name, 'main')), x.cid
    FROM main.sqlite_schema AS s
    LEFT JOIN pragma_index_list(s.name, 'main') AS l ON l.origin = 'pk'
    LEFT JOIN pragma_index_xinfo(l.name, 'main') AS x ON x.key
   WHERE s.type = 'table' AND s.rootpage > 0 ORDER BY s.name, x.seqno`;

interface TableKey {
  readonly name: string;
  readonly hasRowid: boolean;
  /** The positions of the primary key's columns, unless that key is the rowid. */
  readonly columns: number[];
}

/** A row had the key `from`, and now has `to`, or none. They are equal if only its primary key has changed. */
interface Entry {
  readonly table: string;
  readonly from: RowKey;
  readonly to: RowKey | null;
}

export class FateLog {
  readonly #lib: SqliteLibrary;
  readonly #db: Pointer;
  readonly #hook: PreupdateHook;
  readonly #stopListening: () => void;
  #keys = new Map<string, TableKey>();
  readonly #entries: Entry[] = [];
  #bytes = 0;
  /** The tables in which a row was inserted or got another key. A rollback to a savepoint leaves them listed. */
  readonly #arrivals = new Set<string>();
  /** The tables for which an entry is missing, with the position that the first would have had. */
  readonly #incomplete = new Map<string, number>();
  #position = 0;

  constructor(lib: SqliteLibrary, db: Pointer) {
    this.#lib = lib;
    this.#db = db;
    this.#hook = PreupdateHook.of(lib);
    this.#stopListening = this.#hook.listen(db, this.#onRow);
  }

  /** The number of changes so far, for `rollBackTo`. */
  get position(): number {
    return this.#position;
  }

  /** Reads the tables' keys. Rows of shadow tables, and of tables that are created later, are ignored. */
  readKeys(query: (sql: string) => readonly (readonly SqlValue[])[]): void {
    const isShadow = shadowTest(query(VIRTUAL_TABLES));
    const keys = new Map<string, TableKey>();
    for (const [table, isIndex, column] of query(KEYS)) {
      const name = String(table);
      const key = keys.get(name) ?? { name, hasRowid: isIndex === 0n, columns: [] };
      if (column !== null) key.columns.push(Number(column));
      if (!isShadow(name)) keys.set(name, key);
    }
    this.#keys = keys;
  }

  forgetKeys(): void {
    this.#keys = new Map();
  }

  rollBackTo(position: number): void {
    for (const entry of this.#entries.splice(position)) this.#bytes -= bytesOf(entry);
    for (const [table, first] of this.#incomplete) if (first >= position) this.#incomplete.delete(table);
    this.#position = position;
  }

  clear(): void {
    this.rollBackTo(0);
    this.#arrivals.clear();
  }

  /** Lists only the tables in which a row may have taken another's place. */
  fates(): RowFates {
    const tables = new Map<string, Entry[]>([...this.#arrivals].map((table) => [table, []]));
    for (const entry of this.#entries) tables.get(entry.table)?.push(entry);
    return [...tables]
      .filter(([table, entries]) => entries.length > 0 || this.#incomplete.has(table))
      .map(([table, entries]) => [table, this.#incomplete.has(table) ? 'unknown' : fatesOf(entries)]);
  }

  close(): void {
    this.#stopListening();
  }

  readonly #onRow: RowListener = (operation, schema, name, oldRowid, newRowid) => {
    const table = this.#lib.isText(schema, 'main') ? this.#keys.get(this.#lib.string(name) ?? '') : undefined;
    if (table === undefined) return;
    if (operation === OPERATION.insert) {
      this.#arrivals.add(table.name);
      return;
    }
    const { hasRowid } = table;
    if (operation === OPERATION.delete) {
      this.#add(table.name, hasRowid ? rowKeyOf(oldRowid) : this.#primaryKey(table, 'old'), null);
      return;
    }
    const [old, now] = [this.#primaryKey(table, 'old'), this.#primaryKey(table, 'new')];
    if (old !== undefined && old === now && (!hasRowid || oldRowid === newRowid)) return;
    this.#arrivals.add(table.name);
    if (hasRowid) this.#add(table.name, rowKeyOf(oldRowid), rowKeyOf(newRowid));
    else this.#add(table.name, old, now);
  };

  /** Once an entry is missing, no later one is kept, so an entry's position is its index. */
  #add(table: string, from: RowKey | undefined, to: RowKey | null | undefined): void {
    const hasRoom = this.#incomplete.size === 0 && this.#bytes < MAX_LOG_BYTES;
    if (hasRoom && from !== undefined && to !== undefined) {
      const entry = { table, from, to };
      this.#entries.push(entry);
      this.#bytes += bytesOf(entry);
    } else if (!this.#incomplete.has(table)) this.#incomplete.set(table, this.#position);
    this.#position += 1;
  }

  /** Returns undefined if SQLite cannot read the row. */
  #primaryKey({ columns }: TableKey, version: 'old' | 'new'): RowKey | undefined {
    const { out } = this.#hook;
    const values: RawValue[] = [];
    for (const column of columns) {
      if (this.#lib.c[`sqlite3_preupdate_${version}`](this.#db, column, out) !== 0) return undefined;
      values.push(this.#valueAt(this.#lib.pointer(out)));
    }
    return rowKeyOf(values);
  }

  #valueAt(value: Pointer): RawValue {
    const { c } = this.#lib;
    const type = c.sqlite3_value_type(value);
    if (type === VALUE_TYPE.integer) return { kind: 'integer', value: c.sqlite3_value_int64(value) };
    if (type === VALUE_TYPE.real) return { kind: 'real', value: c.sqlite3_value_double(value) };
    if (type !== VALUE_TYPE.text && type !== VALUE_TYPE.blob) return { kind: 'null' };
    const at = c.sqlite3_value_blob(value);
    const bytes = this.#lib.bytes(at, at === 0 ? 0 : c.sqlite3_value_bytes(value)).slice();
    return { kind: type === VALUE_TYPE.text ? 'text' : 'blob', bytes };
  }
}

function fatesOf(entries: readonly Entry[]): readonly RowFate[] {
  const fates = new Map<RowKey, RowKey | null>();
  /** The first key of each row that has moved, by its current key. */
  const origins = new Map<RowKey, RowKey>();
  for (const { from, to } of entries) {
    // A row at a key that its first row has left was inserted by this transaction, unless it moved there.
    const origin = origins.get(from) ?? (fates.has(from) ? null : from);
    origins.delete(from);
    if (origin === null) continue;
    fates.set(origin, to);
    if (to !== null) origins.set(to, origin);
  }
  return [...fates].filter(([before, after]) => before !== after);
}

function bytesOf({ from, to }: Entry): number {
  return ENTRY_BYTES + from.length + (to?.length ?? 0);
}

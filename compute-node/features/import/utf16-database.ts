/**
 * Rewrites a UTF-16 database as UTF-8. This SQLite build has no UTF-16 support and treats all text as bytes,
 * including the schema's. So the old file gets a substitute schema that points at its tables' root pages.
 * Rows are read through that schema, their text is decoded, and they are inserted into tables that the
 * original schema creates in the new file. Indexes are rebuilt, because UTF-8 text sorts differently.
 */
import type { SqlValue } from '../../engine/api.ts';
import { isUniqueIndex } from '../../engine/sql/index-definition.ts';
import { quoted } from '../../engine/sql/names.ts';
import { putU32, u32 } from '../../engine/database-file/sqlite-header.ts';
import type { StandIns } from './missing-extensions.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import type { PlainFile } from '../../engine/worker/vfs/plain-file.ts';
import { FileRefused } from './refused.ts';

const HEADER_BYTES = 100;
const PAGE_SIZE_AT = 16;
const ENCODING_AT = 56;
const UTF8 = 1;
const UTF16_BIG_ENDIAN = 3;
const DETERMINISTIC = 0x800;
const TRANSIENT: Pointer = -1;
const TEXT = 3;
/** A sentinel that no row contains. It marks a column that was added after the row was written. */
const NOT_STORED = "x'7469646d61726b3a206e6f742073746f726564'";
const ROWID_NAMES = ['rowid', '_rowid_', 'oid'];
/** This table's index samples are in the old encoding, so they are not copied. ANALYZE recreates them. */
const SAMPLES = 'sqlite_stat4';

export type Utf16 = 'little-endian' | 'big-endian';

interface Entry {
  readonly type: string;
  readonly name: string;
  readonly table: string;
  readonly rootPage: SqlValue;
  readonly sql: string | null;
}

/**
 * Returns the file's UTF-16 byte order, or null if it is UTF-8 or empty. Relabels a UTF-16 file as UTF-8,
 * because SQLite would not open it otherwise.
 */
export function relabelAsUtf8(file: PlainFile): Utf16 | null {
  const header = new Uint8Array(HEADER_BYTES);
  file.read(header, 0);
  const encoding = u32(header, ENCODING_AT);
  if (encoding <= UTF8) return null;
  const pageSize = ((header[PAGE_SIZE_AT] as number) << 8) | (header[PAGE_SIZE_AT + 1] as number);
  const page1 = new Uint8Array(pageSize === 1 ? 65_536 : pageSize);
  file.read(page1, 0);
  putU32(page1, ENCODING_AT, UTF8);
  file.write(page1, 0);
  return encoding === UTF16_BIG_ENDIAN ? 'big-endian' : 'little-endian';
}

export class Utf16Rebuild {
  readonly #lib: SqliteLibrary;
  /** The connection to the new file, with the old file attached as `old`. */
  readonly #db: PlainDatabase;
  readonly #standIns: StandIns;
  readonly #utf16: Utf16;
  readonly #notes: string[] = [];
  /** The number of texts with lone surrogates, which UTF-8 cannot represent. */
  #brokenTexts = 0;

  /** Expects `old` to be attached, with its schema not yet loaded. */
  constructor(lib: SqliteLibrary, db: PlainDatabase, standIns: StandIns, utf16: Utf16) {
    this.#lib = lib;
    this.#db = db;
    this.#standIns = standIns;
    this.#utf16 = utf16;
    const decode = lib.callback('v(pip)', (context: Pointer, _count: number, values: Pointer) =>
      this.#decodeInto(context, lib.pointer(values)),
    );
    lib.withString('decoded', (name) =>
      lib.c.sqlite3_create_function_v2(db.pointer, name, 1, UTF8 | DETERMINISTIC, 0, decode, 0, 0, 0),
    );
  }

  /** Rebuilds the database and returns notes for the user. */
  run(isPartial: boolean | undefined): readonly string[] {
    const db = this.#db;
    db.execute('PRAGMA ignore_check_constraints=ON; PRAGMA journal_mode=OFF');
    for (const kept of ['auto_vacuum', 'user_version', 'application_id']) {
      db.execute(`PRAGMA main.${kept}=${db.query(`PRAGMA old.${kept}`)[0]?.[0] ?? 0}`);
    }
    const entries = this.#entries();
    const tables = entries.filter(
      ({ type, rootPage, name }) => type === 'table' && Number(rootPage) > 0 && name !== SAMPLES,
    );
    for (const { name, sql } of tables) if (name !== 'sqlite_sequence') this.#make(sql ?? '');
    this.#giveSchema(tables);
    db.execute('BEGIN');
    // Copy sqlite_sequence last, because filling the other tables writes to it.
    const isLast = ({ name }: Entry): boolean => name === 'sqlite_sequence';
    for (const table of [...tables.filter((table) => !isLast(table)), ...tables.filter(isLast)])
      this.#copy(table);
    for (const entry of entries)
      if (entry.type === 'index' && entry.sql !== null) this.#index(entry, entry.sql);
    for (const { type, name, table, rootPage, sql } of entries) {
      if (type === 'index' || Number(rootPage) > 0) continue;
      db.query('INSERT INTO main.sqlite_schema VALUES (?1, ?2, ?3, 0, ?4)', [type, name, table, sql]);
    }
    db.execute('COMMIT; PRAGMA writable_schema=RESET');
    if (this.#brokenTexts === 0) return this.#notes;
    const broken = `${this.#brokenTexts} text values with unpaired surrogates, which UTF-8 cannot represent`;
    if (isPartial) return [...this.#notes, `� replaces parts of ${broken}`];
    throw new FileRefused('UNSUPPORTED', `has ${broken}`, 'Import it with --partial to replace them with �.');
  }

  #make(sql: string): void {
    this.#standIns.during(() => this.#db.execute(sql));
  }

  /**
   * Creates an index, and drops it again if it needs a missing function or collation. A UNIQUE index cannot
   * be omitted, so it leaves `standIns.asked` raised, which makes the caller refuse the file.
   */
  #index({ name, table }: Entry, sql: string): void {
    const before = this.#standIns.calls;
    this.#make(sql);
    if (this.#standIns.calls === before || isUniqueIndex(sql)) return;
    this.#standIns.calls = before;
    this.#db.execute(`DROP INDEX ${quoted(name)}`);
    this.#notes.push(
      `index ${name} of table ${table} was skipped: it needs a function or collation that is not available`,
    );
  }

  #entries(): readonly Entry[] {
    const columns = ['type', 'name', 'tbl_name', 'sql'].map((name) => `decoded(${name})`).join(', ');
    const rows = this.#db.query(`SELECT rootpage, ${columns} FROM old.sqlite_schema ORDER BY rowid`);
    return rows.map(([rootPage, type, name, table, sql]) => ({
      type: String(type),
      name: String(name),
      table: String(table),
      rootPage: rootPage ?? null,
      sql: sql === null || sql === undefined ? null : String(sql),
    }));
  }

  /** Gives the old file a substitute schema, with columns c0, c1, … in the order that rows store them. */
  #giveSchema(tables: readonly Entry[]): void {
    const db = this.#db;
    db.execute('DELETE FROM old.sqlite_schema');
    for (const { name, rootPage } of tables) {
      const { stored, keyColumns } = this.#layoutOf(name);
      const columns = stored.map((_, i) => `c${i} DEFAULT ${NOT_STORED}`);
      const key = stored.slice(0, keyColumns).map((_, i) => `c${i}`);
      const definition =
        keyColumns === 0
          ? `CREATE TABLE t${rootPage}(${columns.join(', ')})`
          : `CREATE TABLE t${rootPage}(${columns.join(', ')}, PRIMARY KEY(${key.join(', ')})) WITHOUT ROWID`;
      db.query("INSERT INTO old.sqlite_schema VALUES ('table', ?1, ?1, ?2, ?3)", [
        `t${rootPage}`,
        rootPage,
        definition,
      ]);
    }
    db.execute('PRAGMA writable_schema=RESET; PRAGMA writable_schema=ON');
  }

  /**
   * Returns the stored columns in order, and how many form the key of a WITHOUT ROWID table (otherwise 0).
   */
  #layoutOf(table: string): { readonly stored: readonly string[]; readonly keyColumns: number } {
    const db = this.#db;
    const isWithoutRowid =
      db.query("SELECT wr FROM pragma_table_list WHERE schema = 'main' AND name = ?1", [table])[0]?.[0] ===
      1n;
    if (!isWithoutRowid) {
      const columns = db.query('SELECT name FROM pragma_table_xinfo(?1) WHERE hidden <> 2 ORDER BY cid', [
        table,
      ]);
      return { stored: columns.map(([name]) => String(name)), keyColumns: 0 };
    }
    const columns = db.query(
      `SELECT x.name, x.key FROM pragma_index_list(?1) AS l, pragma_index_xinfo(l.name) AS x
        WHERE l.origin = 'pk' ORDER BY x.seqno`,
      [table],
    );
    return {
      stored: columns.map(([name]) => String(name)),
      keyColumns: columns.filter(([, key]) => key === 1n).length,
    };
  }

  #copy({ name, rootPage }: Entry): void {
    const db = this.#db;
    const { stored, keyColumns } = this.#layoutOf(name);
    const columns = db.query('SELECT name, dflt_value, pk, hidden FROM pragma_table_xinfo(?1) ORDER BY cid', [
      name,
    ]);
    const keyIndexes = db.query("SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk'", [name]).length;
    const keys = columns.filter(([, , place]) => place !== 0n).map(([key]) => String(key));
    // An INTEGER PRIMARY KEY is the only primary key without an index.
    const rowidColumn = keyColumns === 0 && keys.length === 1 && keyIndexes === 0 ? keys[0] : undefined;
    const into: string[] = [];
    const values: string[] = [];
    for (const [columnName, defaultSql, , hidden] of columns) {
      const column = String(columnName);
      if (hidden !== 0n) continue;
      const value = `c${stored.indexOf(column)}`;
      into.push(quoted(column));
      values.push(
        column === rowidColumn
          ? 'rowid'
          : `CASE WHEN typeof(${value}) = 'text' THEN decoded(${value}) WHEN ${value} IS ${NOT_STORED} THEN ${defaultSql ?? 'NULL'} ELSE ${value} END`,
      );
    }
    const taken = new Set(columns.map(([column]) => String(column).toLowerCase()));
    const rowid = ROWID_NAMES.find((word) => !taken.has(word));
    if (keyColumns === 0 && rowidColumn === undefined && rowid !== undefined) {
      into.push(rowid);
      values.push('rowid');
    }
    if (name.startsWith('sqlite_')) db.execute(`DELETE FROM main.${quoted(name)}`);
    db.execute(
      `INSERT INTO main.${quoted(name)}(${into.join(', ')}) SELECT ${values.join(', ')} FROM old.t${rootPage}`,
    );
  }

  #decodeInto(context: Pointer, value: Pointer): number {
    const lib = this.#lib;
    const { c } = lib;
    if (c.sqlite3_value_type(value) !== TEXT) return 0;
    const at = c.sqlite3_value_blob(value);
    const units = Buffer.from(lib.bytes(at, c.sqlite3_value_bytes(value) & ~1));
    if (this.#utf16 === 'big-endian') units.swap16();
    const text = units.toString('utf16le');
    if (/\p{Surrogate}/u.test(text)) this.#brokenTexts += 1;
    const bytes = Buffer.from(text, 'utf8');
    const copy = lib.allocate(bytes.length + 1);
    lib.heap.set(bytes, copy);
    c.sqlite3_result_text(context, copy, bytes.length, TRANSIENT);
    c.sqlite3_free(copy);
    return 0;
  }
}

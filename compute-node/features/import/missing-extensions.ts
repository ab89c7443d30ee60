/**
 * Finds what a database needs but this SQLite lacks: application-defined functions and collations, and
 * virtual table modules. SQLite can open such a database and use everything that does not need them, so the
 * import accepts it and warns the user about what will not work.
 *
 * A missing part is detected by preparing a statement that needs it.
 */
import { SqlFailure } from '../../engine/api.ts';
import { foldName, isSameName, quoted } from '../../engine/sql/names.ts';
import { namesOf } from '../../engine/sql/syntax.ts';
import { definitionOf } from '../../engine/sql/table-definition.ts';
import { VIRTUAL_TABLES, virtualTableOf } from '../../engine/sql/virtual-table-definition.ts';
import { argumentCountsOf } from '../sqlean/catalog.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import { INDEX_FUNCTION } from '../vectors/index-definition.ts';
import { dropGraph } from '../vectors/libsql-graph.ts';

const ABSENT =
  /^(?:(?:no such|unknown) (function|collation sequence|module)|no such (tokenizer)): (.*?)(?:\(\))?$/;
const UTF8 = 1;
const DETERMINISTIC = 0x800;
const INNOCUOUS = 0x200000;

/**
 * The FTS3 and FTS4 shadow tables that hold only the index, with their columns as the module writes them.
 * Not every index has the last two, so an application's table may have such a name. The text is in `_content`.
 */
const FTS4_INDEX_TABLES = {
  segments: null,
  segdir: null,
  docsize: 'docid INTEGER PRIMARY KEY, size BLOB',
  stat: 'id INTEGER PRIMARY KEY, value BLOB',
};

export interface MissingModule {
  readonly table: string;
  /** SQLite's error message. */
  readonly because: string;
}

/** Returns the virtual tables that cannot be used at all, or even dropped. */
export function missingModules(db: PlainDatabase): readonly MissingModule[] {
  const tables = db.query(
    "SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage = 0 ORDER BY rowid",
  );
  return tables.flatMap(([name]) => {
    const table = String(name);
    const because = missingExtensionError(db, `SELECT * FROM ${quoted(table)}`);
    return because === null ? [] : [{ table, because }];
  });
}

/** Returns the full-text tables with an application-defined tokenizer. They can be read and dropped. */
export function missingTokenizers(db: PlainDatabase): readonly MissingModule[] {
  return db.query(`${VIRTUAL_TABLES} ORDER BY rowid`).flatMap(([name, sql]) => {
    if (virtualTableOf(String(sql)).module !== 'fts5') return [];
    const table = String(name);
    // SQLite looks up the tokenizer only when a search starts.
    const because = missingExtensionError(
      db,
      `SELECT 1 FROM ${quoted(table)} WHERE ${quoted(table)} MATCH 'a' LIMIT 1`,
      true,
    );
    return because === null ? [] : [{ table, because }];
  });
}

/**
 * Removes the virtual tables from the schema and returns notes for the user. The shadow tables that hold
 * their text remain as ordinary tables.
 */
export function omitVirtualTables(db: PlainDatabase, modules: readonly MissingModule[]): readonly string[] {
  const notes = modules.map(({ table, because }) => `virtual table ${table} was skipped: ${because}`);
  db.execute('PRAGMA writable_schema=ON');
  for (const { table } of modules) {
    db.query("DELETE FROM sqlite_schema WHERE type = 'table' AND rootpage = 0 AND name = ?1", [table]);
  }
  db.execute('PRAGMA writable_schema=RESET');
  for (const { table, because } of modules) {
    if (!/module: fts[34]$/.test(because)) continue;
    for (const [suffix, columns] of Object.entries(FTS4_INDEX_TABLES)) {
      const found = db.query(
        "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND name = ?1 COLLATE NOCASE",
        [`${table}_${suffix}`],
      );
      for (const [name, sql] of found)
        if (columns === null || hasOnlyColumns(String(sql), columns))
          db.execute(`DROP TABLE ${quoted(String(name))}`);
    }
    const text = `${table}_content`;
    const hasText = db.query('SELECT 1 FROM sqlite_schema WHERE name = ?1', [text]).length > 0;
    if (hasText) notes.push(`the text of ${table} is in table ${text}`);
  }
  const gone = modules.map(({ table }) => foldName(table));
  const triggers = db.query(
    "SELECT name, tbl_name, sql FROM sqlite_schema WHERE type = 'trigger' ORDER BY rowid",
  );
  for (const [name, table, sql] of triggers) {
    // A trigger that writes to the removed table would make every write to its own table fail.
    const words = new Set(namesOf(String(sql)).map(foldName));
    if (!gone.some((lost) => words.has(lost))) continue;
    db.execute(`DROP TRIGGER ${quoted(String(name))}`);
    notes.push(`trigger ${name} of table ${table} was skipped with it`);
  }
  return notes;
}

function hasOnlyColumns(createTable: string, declarations: string): boolean {
  const { columns, rest } = definitionOf(createTable);
  return rest === ')' && columns.map(({ sql }) => sql).join(', ') === declarations;
}

/**
 * Returns notes on what will not work, table by table. Drops non-unique indexes that cannot be maintained
 * here: they only speed up queries, and would make their tables unwritable.
 */
export function reportMissingExtensions(db: PlainDatabase): readonly string[] {
  const notes: string[] = [];
  const indexes = db.query(
    `SELECT s.name, s.tbl_name FROM sqlite_schema AS s, pragma_index_list(s.tbl_name) AS l
      WHERE s.type = 'index' AND l.name = s.name AND l.origin = 'c' AND NOT l."unique" ORDER BY s.rowid`,
  );
  for (const [name, table] of indexes) {
    const because = missingExtensionError(db, `REINDEX main.${quoted(String(name))}`);
    if (because === null) continue;
    db.execute(`DROP INDEX ${quoted(String(name))}`);
    if (because.includes(INDEX_FUNCTION)) dropGraph((query, args) => db.query(query, args), String(name));
    notes.push(`index ${name} of table ${table} was skipped: ${because}`);
  }
  const tables = db.query(
    "SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage > 0 AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' ORDER BY rowid",
  );
  for (const [name] of tables) {
    const note = tableNote(db, String(name));
    if (note !== null) notes.push(note);
  }
  return notes;
}

/** Returns true if a statement failed for lack of a function, collation, module or tokenizer. */
export function isMissingExtension({ message }: SqlFailure): boolean {
  return ABSENT.test(message);
}

function tableNote(db: PlainDatabase, table: string): string | null {
  const name = quoted(table);
  const unread = missingExtensionError(db, `SELECT * FROM ${name}`);
  if (unread !== null) return `table ${table} cannot be fully read or written to: ${unread}`;
  const [column] = db.query('SELECT name FROM pragma_table_info(?1) LIMIT 1', [table])[0] ?? [];
  const unwritten =
    missingExtensionError(db, `INSERT INTO ${name} DEFAULT VALUES`) ??
    missingExtensionError(db, `DELETE FROM ${name}`) ??
    missingExtensionError(db, `UPDATE ${name} SET ${quoted(String(column))} = NULL`);
  if (unwritten !== null) {
    const missing = ABSENT.exec(unwritten)?.[3] ?? '';
    const [trigger] =
      db
        .query("SELECT name, sql FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = ?1", [table])
        .find(([, sql]) => namesOf(String(sql)).some((used) => isSameName(used, missing))) ?? [];
    const by = trigger === undefined ? '' : ` (trigger ${trigger})`;
    return `table ${table} can be read, but some writes to it will fail: ${unwritten}${by}`;
  }
  const unordered = missingExtensionError(db, `SELECT DISTINCT * FROM ${name}`);
  return unordered === null
    ? null
    : `some columns of table ${table} cannot be compared or sorted: ${unordered}`;
}

/**
 * Returns SQLite's message if `sql` needs a missing part, or null if it works or fails for another reason.
 */
function missingExtensionError(db: PlainDatabase, sql: string, isRun = false): string | null {
  try {
    if (isRun) db.query(sql);
    else db.prepare(sql).finalize();
    return null;
  } catch (error) {
    if (!(error instanceof SqlFailure)) throw error;
    return ABSENT.test(error.message) ? error.message.replace(/\(\)$/, '') : null;
  }
}

/**
 * Registers stubs for missing functions and collations while a database is checked or copied. SQLite requires
 * them to exist but does not need their results there: rows and index entries keep their order, and CHECK
 * constraints are not enforced.
 */
export class StandIns {
  readonly #lib: SqliteLibrary;
  readonly #db: PlainDatabase;
  readonly #known = new Set<string>();
  readonly #compare: Pointer;
  readonly #response: Pointer;
  /**
   * The number of calls that needed the real implementation: any function call, and any comparison of rows
   * that are not already sorted.
   */
  calls = 0;
  /** True if rows arrive sorted, so that an existing row always compares less than a new one. */
  isOrdered = true;

  constructor(lib: SqliteLibrary, db: PlainDatabase) {
    this.#lib = lib;
    this.#db = db;
    this.#compare = lib.callback('i(pipip)', () => {
      if (!this.isOrdered) this.calls += 1;
      return -1;
    });
    this.#response = lib.callback('v(pip)', () => {
      this.calls += 1;
      return 0;
    });
  }

  get isAnyNeeded(): boolean {
    return this.#known.size > 0;
  }

  /** Runs `work`, adding a stub and retrying each time it fails for a missing part. */
  during<T>(work: () => T): T {
    for (;;) {
      try {
        return work();
      } catch (error) {
        if (!(error instanceof SqlFailure) || !this.#standIn(error)) throw error;
      }
    }
  }

  #standIn({ message }: SqlFailure): boolean {
    const [, kind, , name] = ABSENT.exec(message) ?? [];
    if (name === undefined || this.#known.has(`${kind} ${name}`)) return false;
    this.#known.add(`${kind} ${name}`);
    const { c } = this.#lib;
    const { pointer } = this.#db;
    const flags = UTF8 | DETERMINISTIC | INNOCUOUS;
    // SQLite keeps the entry of a withdrawn function, and prefers it to one that takes any number of arguments.
    const counts = [-1, ...argumentCountsOf(foldName(name))];
    return this.#lib.withString(name, (at) =>
      kind === 'function'
        ? counts.every(
            (count) =>
              c.sqlite3_create_function_v2(pointer, at, count, flags, 0, this.#response, 0, 0, 0) === 0,
          )
        : c.sqlite3_create_collation_v2(pointer, at, UTF8, 0, this.#compare, 0) === 0,
    );
  }
}

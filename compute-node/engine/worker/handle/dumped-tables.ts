/**
 * Supports loading dumps that contain virtual tables. The sqlite3 tool inserts such a table's entry directly
 * into sqlite_schema, between `PRAGMA writable_schema=ON` and `OFF`, and creates and fills its shadow tables.
 * Only those inserts are accepted, because arbitrary writes to sqlite_schema can make a database unreadable.
 *
 * SQLite discovers the table when it reloads the schema, and its shadow tables are read-only from then on.
 * The reload therefore waits for OFF, when the dump has filled them.
 */
import { SqlFailure, type SqlValue } from '../../api.ts';
import { setSchemaWritable } from './open-connection.ts';
import { PlainDatabase } from '../sqlite/plain-database.ts';
import { failure } from '../sqlite/sql-errors.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';
import type { PragmaResult } from '../sqlite/pragmas.ts';
import { virtualTableEntryOf } from '../../sql/dump-statements.ts';
import { firstWords } from '../../sql/words.ts';

/** A name that no user's object is likely to have. */
const UPDATES = '"tidemark: the schema has changed"';

/** The operations needed from the handle that loads the dump. */
export interface DumpReader {
  readonly database: Pointer;
  execute(sql: string): void;
  queryNumber(sql: string, args?: readonly SqlValue[]): number;
}

export class DumpedTables {
  readonly #lib: SqliteLibrary;
  readonly #reader: DumpReader;
  #isOn = false;
  /** True if sqlite_schema has tables that this SQLite connection has not loaded yet. */
  #hasUpdates = false;
  #isWriting = false;

  constructor(lib: SqliteLibrary, reader: DumpReader) {
    this.#lib = lib;
    this.#reader = reader;
  }

  /** Emulates `PRAGMA writable_schema`. */
  pragma(argument: string | null): PragmaResult {
    if (argument === null) return { kind: 'value', column: 'writable_schema', value: this.#isOn ? 1 : 0 };
    this.#isOn = /^(?:on|yes|true|[1-9]\d*)$/i.test(argument.trim());
    return { kind: 'value', column: 'writable_schema', value: null };
  }

  /** Returns true, once, if SQLite must reload the schema. Call it before preparing a statement. */
  takeUpdates(): boolean {
    if (this.#isOn || !this.#hasUpdates) return false;
    this.#hasUpdates = false;
    return true;
  }

  /**
   * Handles `sql` that SQLite refused to prepare. Returns true if it is a dump's entry for a virtual table,
   * which can then be prepared until `endEntry`. Throws if the table could not be created here.
   */
  beginEntry(sql: string): boolean {
    const entry = this.#isOn ? virtualTableEntryOf(sql) : null;
    if (entry === null) return false;
    this.#requireCreatable(entry.name, entry.sql);
    this.#setWritable(true);
    return true;
  }

  /** Finishes a written entry, and changes the schema version so that other connections reload the schema. */
  entryIsWritten(): void {
    this.endEntry();
    this.#hasUpdates = true;
    this.#reader.execute(`CREATE VIEW ${UPDATES} AS SELECT 1; DROP VIEW ${UPDATES}`);
  }

  endEntry(): void {
    if (this.#isWriting) this.#setWritable(false);
  }

  #setWritable(on: boolean): void {
    this.#isWriting = on;
    setSchemaWritable(this.#lib, this.#reader.database, on);
  }

  /** Tries the definition in an empty database. The entry must be exactly what SQLite would have written. */
  #requireCreatable(name: string, definition: string): void {
    const isTaken = this.#reader.queryNumber(
      'SELECT count(*) FROM sqlite_schema WHERE name = ?1 COLLATE NOCASE',
      [name],
    );
    if (isTaken > 0) throw failure('SQLITE_ERROR', `table ${name} already exists`);
    const trial = PlainDatabase.open(this.#lib, ':memory:');
    let why = 'the statement does not create a virtual table of that name';
    try {
      // The trial has no authorizer, and a PRAGMA could change the instance of SQLite that other volumes use.
      if (firstWords(definition, 3).join(' ') === 'CREATE VIRTUAL TABLE') trial.query(definition);
      const made = trial.query(
        "SELECT sql FROM sqlite_schema WHERE type = 'table' AND rootpage = 0 AND name = ?1",
        [name],
      );
      if (made.length === 1 && made[0]?.[0] === definition) return;
    } catch (error) {
      if (!(error instanceof SqlFailure)) throw error;
      why = error.message;
    } finally {
      trial.close();
    }
    throw failure('SQLITE_ERROR', `virtual table ${name} cannot be created: ${why}`, {
      nextStep:
        'Remove it and its shadow tables from the dump, or create it with another module; FTS5 and R-trees are supported.',
    });
  }
}

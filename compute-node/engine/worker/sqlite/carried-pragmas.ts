/**
 * The PRAGMA settings that follow a client to its next handle, so that they keep no volume in a thread.
 *
 * Invariants
 * 1. The values are read from SQLite, and never taken from the client's text.
 * 2. A handle on which one has been set serves no other client.
 */
import type { PragmaValues } from '../../client-memory.ts';
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';

/**
 * Each is one number that SQLite reports, and changes only when it is set. `case_sensitive_like` and `trusted_schema`
 * are absent, because a schema that is already loaded may not load again under them.
 */
export const CARRIED_PRAGMAS: ReadonlySet<string> = new Set([
  'analysis_limit',
  'automatic_index',
  'cell_size_check',
  'checkpoint_fullfsync',
  'count_changes',
  'empty_result_callbacks',
  'full_column_names',
  'fullfsync',
  'ignore_check_constraints',
  'journal_size_limit',
  'legacy_alter_table',
  'query_only',
  'read_uncommitted',
  'recursive_triggers',
  'reverse_unordered_selects',
  'short_column_names',
  'temp_store',
  'threads',
  'wal_autocheckpoint',
]);

const ROW = 100;

export class CarriedPragmas {
  values: PragmaValues | null = null;
  /** The PRAGMAs that may have changed since `values` were read. */
  readonly #unread = new Set<string>();
  /** The number of settings that the main database's file has not seen, because they named another database. */
  #elsewhere = 0;
  #isApplied = true;

  get isUsed(): boolean {
    return this.values !== null || this.#unread.size > 0;
  }

  /** True if `values` are all that the client has set. */
  get isComplete(): boolean {
    return this.#unread.size === 0 && this.#elsewhere === 0;
  }

  /** SQLite shows a setting to the authorizer first, and then to the file of the database that it names. */
  noteAuthorized(name: string): void {
    this.#unread.add(name);
    this.#elsewhere += 1;
  }

  noteOnMain(name: string): void {
    if (CARRIED_PRAGMAS.has(name)) this.#elsewhere -= 1;
  }

  /** Takes on the values from the client's previous handle. */
  lend(values: PragmaValues): void {
    this.values = values;
    this.#isApplied = false;
  }

  /** If `execute` throws, the next call tries again. */
  apply(execute: (sql: string) => void): void {
    if (this.#isApplied) return;
    for (const [name, value] of Object.entries(this.values ?? {})) execute(`PRAGMA ${name} = ${value}`);
    this.#isApplied = true;
  }

  /** A value that cannot be read, as for lack of memory, is left for the next call. */
  read(lib: SqliteLibrary, database: Pointer): void {
    const { c } = lib;
    for (const name of this.#unread) {
      const code = lib.withString(`PRAGMA ${name}`, (sql) =>
        c.sqlite3_prepare_v3(database, sql, -1, 0, lib.out, 0),
      );
      if (code !== 0) continue;
      const statement = lib.pointer(lib.out);
      if (c.sqlite3_step(statement) === ROW) {
        this.values = { ...this.values, [name]: c.sqlite3_column_int64(statement, 0) };
        this.#unread.delete(name);
      }
      c.sqlite3_finalize(statement);
    }
  }
}

/**
 * Tracks whether a SQLite connection enforces foreign keys. It follows the volume's setting until the client
 * sets `PRAGMA foreign_keys`. As in SQLite, neither takes effect inside a transaction.
 *
 * Invariant: only SQLite knows the connection's flag, because it applies a PRAGMA while it parses it.
 */
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';

const DBCONFIG_ENABLE_FKEY = 1002;
const QUERY = -1;

export class ForeignKeys {
  readonly #lib: SqliteLibrary;
  readonly #ofVolume: () => boolean;
  /** The client's own setting, or null if it has none. */
  #own: boolean | null = null;
  /** The latest setting in the open transaction, which SQLite has ignored. */
  #ignored: boolean | null = null;

  constructor(lib: SqliteLibrary, ofVolume: () => boolean) {
    this.#lib = lib;
    this.#ofVolume = ofVolume;
  }

  get own(): boolean | null {
    return this.#own;
  }

  /** True if the client has itself said ON. */
  get areAskedFor(): boolean {
    return (this.#ignored ?? this.#own) === true;
  }

  areEnforced(database: Pointer): boolean {
    this.#config(database, QUERY);
    return this.#lib.view.getInt32(this.#lib.out, true) !== 0;
  }

  /** Runs `work` without foreign keys, also in a transaction. Call it only while they are enforced. */
  without<T>(database: Pointer, work: () => T): T {
    this.#config(database, 0);
    try {
      return work();
    } finally {
      this.#config(database, 1);
    }
  }

  /** Takes on the setting of the connection's new client. */
  lend(own: boolean | null): void {
    this.#own = own;
  }

  /** Applies the client's setting, or else the volume's. Call it outside a transaction. */
  follow(database: Pointer): void {
    this.#ignored = null;
    this.enforce(database, this.#own ?? this.#ofVolume());
  }

  /** Sets the flag until the next `follow`. SQLite expires the connection's statements if that changes it. */
  enforce(database: Pointer, isOn: boolean): void {
    this.#config(database, Number(isOn));
  }

  /** Records the value that the client has just set. Call it outside a transaction. */
  noteSet(database: Pointer): void {
    this.#ignored = null;
    this.#own = this.areEnforced(database);
  }

  noteIgnored(isOn: boolean): void {
    this.#ignored = isOn;
  }

  #config(database: Pointer, value: number): void {
    const { c, out } = this.#lib;
    c.sqlite3__wasm_db_config_ip(database, DBCONFIG_ENABLE_FKEY, value, out);
  }
}

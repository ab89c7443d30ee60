/**
 * Tracks whether a connection has the removable functions of its instance of SQLite.
 *
 * An imported schema may call an application's function that has one of their names, but other arguments or
 * properties. SQLite loads such a schema only while the name is unknown, so the functions are then withdrawn.
 */
import { SqlFailure } from '../../api.ts';
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';

const CLASH =
  /^malformed database schema .* - (?:wrong number of arguments to|misuse of aggregate|non-deterministic) function/s;

export class ConnectionFunctions {
  readonly #lib: SqliteLibrary;
  readonly #database: Pointer;
  readonly #mustStop: () => boolean;
  #state: 'absent' | 'defined' | 'withdrawn' = 'absent';

  /** `mustStop` is polled during a call, like a progress handler. */
  constructor(lib: SqliteLibrary, database: Pointer, mustStop: () => boolean = () => false) {
    this.#lib = lib;
    this.#database = database;
    this.#mustStop = mustStop;
  }

  /** Defines the functions if they are absent and available. Returns true if it has done so. */
  define(): boolean {
    if (this.#state !== 'absent' || this.#lib.removable?.addTo(this.#database, this.#mustStop) !== true)
      return false;
    this.#state = 'defined';
    return true;
  }

  /** Returns true if the functions have caused this error and are now withdrawn, so that the caller can try again. */
  withdrawAfter({ error }: SqlFailure): boolean {
    return CLASH.test(error.message) && this.withdraw();
  }

  /** Returns true if the functions were defined and are now withdrawn. */
  withdraw(): boolean {
    if (this.#state !== 'defined' || this.#lib.removable?.removeFrom(this.#database) !== true) return false;
    this.#state = 'withdrawn';
    return true;
  }

  /** Runs `work`, which loads the schema, and runs it again after a withdrawal. */
  retrying<T>(work: () => T): T {
    try {
      return work();
    } catch (thrown) {
      if (thrown instanceof SqlFailure && this.withdrawAfter(thrown)) return work();
      throw thrown;
    }
  }

  /** Lets `define` try again after a withdrawal. */
  noteSchemaChange(): void {
    if (this.#state === 'withdrawn') this.#state = 'absent';
  }

  /** Call it after the connection has closed. */
  close(): void {
    this.#lib.removable?.forget(this.#database);
  }
}

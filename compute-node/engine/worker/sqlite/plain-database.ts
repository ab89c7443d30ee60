/**
 * A plain SQLite connection, without the rules of a volume's connections. It is used to inspect or build
 * databases before they enter a volume. Failures are thrown as SqlFailure.
 */
import type { SqlValue, Statement } from '../../api.ts';
import { kindOf } from '../../sql/text.ts';
import { ConnectionFunctions } from './connection-functions.ts';
import { failure, noMemory } from './sql-errors.ts';
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';
import { PreparedStatement } from './statement.ts';

const OPEN_READWRITE_CREATE = 0x2 | 0x4;
const OPEN_URI = 0x40;
const ROW = 100;
const DONE = 101;

export class PlainDatabase {
  readonly pointer: Pointer;
  readonly functions: ConnectionFunctions;
  readonly #lib: SqliteLibrary;

  private constructor(lib: SqliteLibrary, pointer: Pointer) {
    this.#lib = lib;
    this.pointer = pointer;
    this.functions = new ConnectionFunctions(lib, pointer);
  }

  /** Opens a database. A null `vfs` selects SQLite's default, which `:memory:` never uses. */
  static open(lib: SqliteLibrary, name: string, vfs: string | null = null): PlainDatabase {
    const vfsName = vfs === null ? 0 : lib.ownedString(vfs);
    const rc = lib.withString(name, (at) =>
      lib.c.sqlite3_open_v2(at, lib.out, OPEN_READWRITE_CREATE | OPEN_URI, vfsName),
    );
    const database = new PlainDatabase(lib, lib.pointer(lib.out));
    if (vfsName !== 0) lib.c.sqlite3_free(vfsName);
    if (rc !== 0) {
      const error = database.error();
      database.close();
      throw error;
    }
    if (!lib.addExtensions(database.pointer)) {
      database.close();
      throw noMemory(lib);
    }
    database.functions.define();
    lib.allowQuotedStrings(database.pointer, true);
    return database;
  }

  /** Executes any number of statements and discards their results. */
  execute(sql: string): void {
    const rc = this.#lib.withString(sql, (at) => this.#lib.c.sqlite3_exec(this.pointer, at, 0, 0, 0));
    if (rc !== 0) throw this.error();
  }

  /** Runs one statement and returns all its rows. */
  query(sql: string, args: readonly SqlValue[] = []): SqlValue[][] {
    return [...this.rows(sql, args)];
  }

  /** Runs one statement and yields its rows one at a time. */
  *rows(sql: string, args: readonly SqlValue[] = []): Generator<SqlValue[], void> {
    const statement = this.prepare(sql);
    try {
      statement.bind({ args, namedArgs: [] } satisfies Pick<Statement, 'args' | 'namedArgs'>);
      for (;;) {
        const rc = this.#lib.c.sqlite3_step(statement.pointer);
        if (rc === DONE) return;
        if (rc !== ROW) throw this.error();
        yield statement.row();
      }
    } finally {
      statement.finalize();
    }
  }

  /** Prepares a statement, which the caller must finalize. */
  prepare(sql: string): PreparedStatement {
    const { c, out } = this.#lib;
    const rc = this.#lib.withString(sql, (at, length) =>
      c.sqlite3_prepare_v3(this.pointer, at, length + 1, 0, out, 0),
    );
    if (rc !== 0) throw this.error();
    return new PreparedStatement(this.#lib, this.#lib.pointer(out), kindOf(sql));
  }

  close(): void {
    this.#lib.c.sqlite3_close_v2(this.pointer);
    this.functions.close();
  }

  error(): ReturnType<typeof failure> {
    const { c } = this.#lib;
    const code = this.#lib.codeName(c.sqlite3_extended_errcode(this.pointer) & 0xff);
    if (code === 'SQLITE_NOMEM') return noMemory(this.#lib);
    return failure(code, this.#lib.string(c.sqlite3_errmsg(this.pointer)) ?? code);
  }
}

/**
 * Makes a client's statement fail if it has a double-quoted word that names no column. SQLite would take such a word
 * for text, so that `DELETE … WHERE "deleted_at" IS NOT NULL` deletes every row. The same holds for the views and
 * triggers that the statement uses, unless they may still rely on that reading (handle/quoted-text.ts).
 *
 * SQLite has one switch for both. It is off whenever SQLite may compile a client's statement. If SQLite then refuses a
 * word of stored SQL that may be text, the call is repeated with the switch on.
 */
import type { SqlFailure } from '../../api.ts';
import { withStrictNames } from '../../sql/double-quotes.ts';
import type { QuotedStringsSwitch } from './private-structs.ts';
import { CODE_ERROR, failure } from './sql-errors.ts';
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';
import type { PreparedStatement } from './statement.ts';

const REFUSAL = '" - should this be a string literal in single-quotes?';
const AS_TEXT = 'If the word is meant as text, write it in single quotes.';

interface Connection {
  readonly database: Pointer;
  /** True if no stored definition has text in double quotes. */
  readonly hasStrictNames: boolean;
  /** Returns true for a statement of the engine that may repeat stored definitions. */
  repeatsStoredSql(sql: string): boolean;
  lastError(): SqlFailure;
}

/** Repeats a call that SQLite has refused for a false shadow table (handle/false-shadow-tables.ts). */
interface Preparing {
  prepare(prepare: () => number): number;
}

export interface StrictNamesEnvironment {
  readonly lib: SqliteLibrary;
  readonly quotedStrings: QuotedStringsSwitch;
}

export class StrictNames {
  readonly #lib: SqliteLibrary;
  readonly #switch: QuotedStringsSwitch;
  readonly #connection: Connection;
  readonly #falseShadows: Preparing;

  constructor(env: StrictNamesEnvironment, connection: Connection, falseShadows: Preparing) {
    this.#lib = env.lib;
    this.#switch = env.quotedStrings;
    this.#connection = connection;
    this.#falseShadows = falseShadows;
  }

  /** Calls `prepare` for the first statement at `at`, and returns SQLite's code. Throws for an unknown name. */
  prepare(at: Pointer, prepare: () => number): number {
    const lib = this.#lib;
    const strict = this.#strictly(prepare);
    if (!this.#isRefusal(strict)) return strict;
    const refusal = this.#connection.lastError();
    // Only a prepared statement shows where its text ends.
    const code = prepare();
    if (code !== 0) return code;
    const sql = lib.text(at, lib.pointer(lib.out + 4) - at);
    lib.c.sqlite3_finalize(lib.pointer(lib.out));
    this.#requireNames(sql, refusal);
    return prepare();
  }

  /** Calls `step` and returns SQLite's code. The first step compiles the statement again if the schema has changed. */
  step(statement: PreparedStatement, step: (statement: PreparedStatement) => number): number {
    // A VACUUM creates every table again, and resolves no view or trigger.
    if (statement.isBetweenRows || statement.kind === 'vacuum') return step(statement);
    const code = this.#strictly(() => step(statement));
    if (!this.#isRefusal(code)) return code;
    const refusal = this.#connection.lastError();
    const { sql } = statement;
    // A write that compiles was stopped by a virtual table, and may have changed rows.
    if (statement.changesRows && this.#strictly(() => this.#tryPrepare(sql)) === 0) throw refusal;
    this.#requireNames(sql, refusal);
    return step(statement);
  }

  /** Throws unless the word that SQLite has refused may be text. */
  #requireNames(sql: string, refusal: SqlFailure): void {
    if (this.#connection.repeatsStoredSql(sql)) return;
    const strict = withStrictNames(sql);
    if (strict !== null && this.#tryPrepare(strict) !== 0) {
      const { code, message, offset } = this.#connection.lastError().error;
      throw failure(code, message, {
        nextStep: `Name a column that exists. ${AS_TEXT}`,
        ...(offset !== null && { offset }),
      });
    }
    if (!this.#connection.hasStrictNames) return;
    const message = refusal.message.replace(REFUSAL, '').replace('no such column: "', 'no such column: ');
    throw failure('SQLITE_ERROR', message, {
      nextStep: `Create the view or trigger that has this name again. ${AS_TEXT}`,
    });
  }

  #tryPrepare(sql: string): number {
    const { c, out } = this.#lib;
    // The client's text may lie in the scratch memory.
    const at = this.#lib.ownedString(sql);
    const code = this.#falseShadows.prepare(() =>
      c.sqlite3_prepare_v3(this.#connection.database, at, -1, 0, out, 0),
    );
    if (code === 0) c.sqlite3_finalize(this.#lib.pointer(out));
    c.sqlite3_free(at);
    return code;
  }

  #strictly(call: () => number): number {
    const { database } = this.#connection;
    const wasOn = this.#switch.set(database, false);
    try {
      return call();
    } finally {
      this.#switch.set(database, wasOn);
    }
  }

  #isRefusal(code: number): boolean {
    if (code !== CODE_ERROR) return false;
    return (
      this.#lib.string(this.#lib.c.sqlite3_errmsg(this.#connection.database))?.endsWith(REFUSAL) === true
    );
  }
}

/**
 * Lets clients use an ordinary table that SQLite takes for a shadow table. SQLite judges by the name, so defensive
 * mode protects `pages_content` even if it is the external content of the index `pages`. It refuses to change the
 * table, and calls a schema malformed that has a trigger on it. A refused statement is therefore repeated outside
 * defensive mode.
 *
 * Invariant: a statement runs outside defensive mode only if it cannot write a real shadow table or raw pages.
 */
import type { SqlFailure } from '../../api.ts';
import { textsOf } from '../../sql/syntax.ts';
import { triggerOf } from '../../sql/trigger-definition.ts';
import { shadowOwners } from '../../sql/virtual-table-definition.ts';
import { CODE_ERROR } from '../sqlite/sql-errors.ts';
import type { SqliteLibrary } from '../sqlite/sqlite-library.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';
import { setDefensive } from './open-connection.ts';
import type { SchemaEditor } from './schema-editor.ts';

const CODE_CORRUPT = 11;
/** Only these two shadow tables of FTS5 are optional. */
const NAME = '(.*_(?:content|docsize))';
const REFUSAL = new RegExp(
  `^table ${NAME} may not be (?:modified|altered|dropped)$|^object name reserved for internal use: ${NAME}$` +
    `|may not write to shadow table "${NAME}"$|cannot create triggers on shadow tables$`,
  'is',
);
const DEFINITIONS = `
  SELECT type, name, sql FROM main.sqlite_schema WHERE rootpage = 0
  UNION ALL SELECT type, name, sql FROM sqlite_temp_schema WHERE rootpage = 0`;

interface Connection extends Pick<SchemaEditor, 'database' | 'queryRows'> {
  lastError(): SqlFailure;
}

export class FalseShadowTables {
  readonly #lib: SqliteLibrary;
  readonly #connection: Connection;
  /** False for a connection that is never in defensive mode. */
  isNeeded = true;

  constructor(lib: SqliteLibrary, connection: Connection) {
    this.#lib = lib;
    this.#connection = connection;
  }

  /**
   * Calls `prepare` and returns SQLite's code. Preparing changes nothing, and the return to defensive mode makes
   * SQLite prepare the statement again at its first step, so `step` decides whether it may run.
   */
  prepare(prepare: () => number): number {
    const code = prepare();
    return this.#refusal(code) === null ? code : this.#undefended(prepare);
  }

  /** Calls `step` and returns SQLite's code. Throws the refusal of a statement that could do damage. */
  step(
    statement: PreparedStatement,
    step: (statement: PreparedStatement) => number,
    isLoaded = false,
  ): number {
    const code = step(statement);
    const refusal = this.#refusal(code);
    if (refusal === null || (isLoaded && code === CODE_CORRUPT)) return code;
    const failure = this.#connection.lastError();
    // The query also loads a schema that SQLite has called malformed.
    const definitions = this.#connection
      .queryRows(DEFINITIONS)
      .map(([type, name, sql]) => ({ type, name: String(name), sql: String(sql) }));
    if (code === CODE_CORRUPT) return this.step(statement, step, true);
    const ownerOf = shadowOwners(definitions);
    // SQLite checks the table that an INSERT, UPDATE or DELETE names before those that its triggers write.
    const targets = [
      ...refusal.slice(1),
      ...(statement.kind === 'schema' ? textsOf(statement.sql) : []),
      ...definitions
        .filter(({ type }) => type === 'trigger')
        .flatMap(({ sql }) => triggerOf(sql).statements.map(({ written }) => written)),
    ];
    if (targets.some((name) => name != null && ownerOf(name) !== null)) throw failure;
    return this.#undefended(() => step(statement));
  }

  #refusal(code: number): RegExpExecArray | null {
    if (!this.isNeeded || (code !== CODE_ERROR && code !== CODE_CORRUPT)) return null;
    return REFUSAL.exec(this.#lib.string(this.#lib.c.sqlite3_errmsg(this.#connection.database)) ?? '');
  }

  #undefended(call: () => number): number {
    const { database } = this.#connection;
    setDefensive(this.#lib, database, false);
    try {
      return call();
    } finally {
      setDefensive(this.#lib, database, true);
    }
  }
}

/**
 * The definitions of an imported file, or of a volume from before 0.11.0, may have text in double quotes. Before such a
 * volume's first schema change, SQLite rewrites that text with single quotes, and the commit marks the header
 * (vfs/volume-file.ts). From then on, a quoted word in stored SQL is a name like any other (sqlite/strict-names.ts).
 */
import { TO_SINGLE_QUOTES } from '../../sql/double-quotes.ts';
import { setSchemaWritable } from './open-connection.ts';
import { inSavepoint, type SchemaEditor } from './schema-editor.ts';
import type { SqliteLibrary } from '../sqlite/sqlite-library.ts';

const SAVEPOINT = '"tidemark: quotes"';
const QUOTES = `SELECT total(octet_length(sql) - octet_length(replace(sql, '"', ''))) FROM main.sqlite_schema`;

interface Connection extends SchemaEditor {
  readonly file: { readonly hasStrictNames: boolean };
  queryNumber(sql: string): number;
}

export class QuotedText {
  readonly #lib: SqliteLibrary;
  readonly #connection: Connection;
  /** The schema cookie from which on the connection's schema has no such text, or null if that is unknown. */
  #goneSince: number | null = null;
  #hasRewritten = false;

  constructor(lib: SqliteLibrary, connection: Connection) {
    this.#lib = lib;
    this.#connection = connection;
  }

  get isGone(): boolean {
    return this.#goneSince !== null;
  }

  /** Call it under the writer lock, without authorization. It changes nothing in a schema without such text. */
  remove(): void {
    const connection = this.#connection;
    const cookie = (): number => connection.queryNumber('PRAGMA main.schema_version');
    // This also reads the newest header, which another connection may have marked during the wait for the lock.
    const before = cookie();
    // A lower cookie means that a ROLLBACK TO has brought the text back.
    if (connection.file.hasStrictNames || before >= (this.#goneSince ?? Number.POSITIVE_INFINITY)) return;
    this.forget();
    const quotes = connection.queryNumber(QUOTES);
    // Releasing an outermost savepoint would commit the pages that its rollback has restored.
    const undo = connection.isAutocommit ? `ROLLBACK; SAVEPOINT ${SAVEPOINT}` : `ROLLBACK TO ${SAVEPOINT}`;
    if (quotes > 0) inSavepoint(connection, SAVEPOINT, () => this.#rewrite(quotes, undo));
    this.#goneSince = cookie();
  }

  /** Call it when another connection has changed the schema. */
  forget(): void {
    this.#goneSince = null;
  }

  /** A rewrite is either marked by now, or rolled back. */
  endTransaction(): void {
    if (this.#hasRewritten) this.forget();
    this.#hasRewritten = false;
  }

  #rewrite(quotes: number, undo: string): void {
    const connection = this.#connection;
    const wasWritable = connection.queryNumber('PRAGMA writable_schema') === 1;
    // In this mode, SQLite skips a definition that it cannot resolve.
    setSchemaWritable(this.#lib, connection.database, true);
    try {
      connection.execute(TO_SINGLE_QUOTES);
    } finally {
      setSchemaWritable(this.#lib, connection.database, wasWritable);
    }
    this.#hasRewritten = connection.queryNumber(QUOTES) !== quotes;
    if (!this.#hasRewritten) connection.execute(undo);
  }
}

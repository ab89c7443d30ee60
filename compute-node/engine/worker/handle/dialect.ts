/**
 * The statements that SQLite cannot prepare or run as written: BEGIN CONCURRENT, ALTER COLUMN, vector indexes, and a
 * dump's entries for virtual tables. When SQLite refuses a statement, each rule may prepare it in another way.
 */
import type { SqlFailure, SqlRole, SqlValue } from '../../api.ts';
import { hasKeyword } from '../../sql/syntax.ts';
import { SERIES_NAMES } from '../../../features/sqlean/series.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';
import { mayCreateVectorIndex } from '../../../features/vectors/index-definition.ts';
import {
  createsGraphTable,
  fillsGraphTable,
  mayCreateGraphTable,
  missingGraphTable,
} from '../../../features/vectors/libsql-graph.ts';
import { alterColumn } from './alter-column.ts';
import type { Authorizer } from './authorizer.ts';
import { replaceConcurrentKeyword } from '../../../features/concurrent/begin-concurrent.ts';
import { type ColumnChange, parseColumnChange } from './column-change.ts';
import { createVectorIndex } from '../../../features/vectors/create-index.ts';
import { DumpedTables, type DumpReader } from './dumped-tables.ts';
import { roleFailure } from './policy.ts';
import type { SchemaEditor } from './schema-editor.ts';
import { refuseStoredModelCall } from '../../../features/models/thread/stored-calls.ts';

const FILLS_SAMPLES = /^[\s;]*INSERT INTO "?sqlite_stat[234]"? ?VALUES/i;

export interface Prepared {
  /** Null if the text has only blanks and comments. */
  readonly statement: PreparedStatement | null;
  /** The start of the text that follows the statement. */
  readonly tail: Pointer;
}

/** The first statement of a text, which SQLite has just refused. */
export interface Refused {
  /** The text in SQLite's memory, and its length in bytes. */
  readonly at: Pointer;
  readonly length: number;
  /** The text of a single statement, or null for a script, which has memory of its own. */
  readonly sql: string | null;
  readonly error: SqlFailure;
  /** Lets SQLite try the text at `at` again. Throws its error. */
  prepareAgain(): Prepared;
  /** Prepares a statement that does nothing. It may overwrite the memory of a single statement. */
  preparePlaceholder(): PreparedStatement;
}

/** Returns null unless the statement belongs to the rule's extension. */
type Rule = (refused: Refused) => Prepared | null;

interface DialectEnvironment {
  readonly lib: SqliteLibrary;
}

type Handle = SchemaEditor & DumpReader & { readonly role: SqlRole; keepingCounts<T>(work: () => T): T };

export class Dialect {
  readonly dumpedTables: DumpedTables;
  readonly #env: DialectEnvironment;
  readonly #handle: Handle;
  readonly #authorizer: Authorizer;
  readonly #rules: readonly Rule[] = [
    (refused) => this.#beginConcurrent(refused),
    (refused) => this.#skipFillingOfGraph(refused),
    (refused) => this.#skipSamples(refused),
    (refused) => this.#skipDropOfSeries(refused),
    (refused) => this.#alterColumn(refused),
    (refused) => this.#writeDumpedEntry(refused),
  ];
  /** The current statement, if it writes a dump's entry for a virtual table. */
  #dumpedEntry: PreparedStatement | null = null;
  /** Maps each placeholder statement to its ALTER COLUMN. */
  readonly #columnChanges = new WeakMap<PreparedStatement, ColumnChange>();
  /** The text of each schema change. */
  readonly #schemaChanges = new WeakMap<PreparedStatement, string>();
  readonly #query = (sql: string, args?: readonly SqlValue[]): SqlValue[][] =>
    this.#handle.queryRows(sql, args);

  constructor(env: DialectEnvironment, handle: Handle, authorizer: Authorizer) {
    this.#env = env;
    this.#handle = handle;
    this.#authorizer = authorizer;
    this.dumpedTables = new DumpedTables(env.lib, handle);
  }

  /** Throws SQLite's error if no rule applies. */
  prepareRefused(refused: Refused): Prepared {
    for (const rule of this.#rules) {
      const prepared = rule(refused);
      if (prepared !== null) return prepared;
    }
    throw refused.error;
  }

  noteSchemaChange(statement: PreparedStatement, sql: string): void {
    this.#schemaChanges.set(statement, sql);
  }

  /** Returns true for a statement that writes a dump's entry for a virtual table, and so changes the schema. */
  isDumpedEntry(statement: PreparedStatement): boolean {
    return statement === this.#dumpedEntry;
  }

  /** Runs a schema change that SQLite cannot run as written. Returns false for any other statement. */
  runEmulated(statement: PreparedStatement): boolean {
    const columnChange = this.#columnChanges.get(statement);
    if (columnChange !== undefined) {
      this.#handle.keepingCounts(() =>
        this.#authorizer.bypass(() => alterColumn(this.#env.lib, this.#handle, columnChange)),
      );
      return true;
    }
    const sql = this.#schemaChanges.get(statement);
    if (sql === undefined || statement.isExplain) return false;
    if (!this.#authorizer.isBypassed) refuseStoredModelCall(sql);
    if (mayCreateVectorIndex(sql))
      return this.#handle.keepingCounts(() => createVectorIndex(this.#handle, sql));
    return mayCreateGraphTable(sql) && createsGraphTable(this.#query, sql);
  }

  /** Records that the statement has run to its end. */
  noteDone(statement: PreparedStatement): void {
    if (statement === this.#dumpedEntry) this.dumpedTables.entryIsWritten();
  }

  finish(statement: PreparedStatement): void {
    if (statement !== this.#dumpedEntry) return;
    this.#dumpedEntry = null;
    this.dumpedTables.endEntry();
  }

  #beginConcurrent({ at, prepareAgain }: Refused): Prepared | null {
    if (!replaceConcurrentKeyword(this.#env.lib, this.#handle.database, at)) return null;
    const prepared = prepareAgain();
    if (prepared.statement !== null) prepared.statement.isConcurrentBegin = true;
    return prepared;
  }

  /** A dump fills the tables of libSQL's graph, which were never created here. */
  #skipFillingOfGraph(refused: Refused): Prepared | null {
    const { lib } = this.#env;
    const table = this.#handle.role === 'schema' ? missingGraphTable(refused.error.message) : null;
    if (table === null) return null;
    // SQLite looks for the table only when it has read the whole statement.
    const tail = lib.pointer(lib.out + 4);
    if (!fillsGraphTable(this.#query, lib.text(refused.at, tail - refused.at), table)) throw refused.error;
    const statement = refused.preparePlaceholder();
    this.#restoreText(refused);
    return { statement, tail };
  }

  /** The dump of a SQLite that keeps samples for its planner fills their table, which ANALYZE does not create here. */
  #skipSamples(refused: Refused): Prepared | null {
    const { lib } = this.#env;
    if (this.#handle.role !== 'schema' || !/^no such table: sqlite_stat[234]$/.test(refused.error.message))
      return null;
    const tail = lib.pointer(lib.out + 4);
    if (!FILLS_SAMPLES.test(lib.text(refused.at, tail - refused.at))) return null;
    const statement = refused.preparePlaceholder();
    this.#restoreText(refused);
    return { statement, tail };
  }

  /** SQLite takes the function for a table that exists, whereas a script means a table or a view of its own. */
  #skipDropOfSeries(refused: Refused): Prepared | null {
    const { lib } = this.#env;
    if (!SERIES_NAMES.some((name) => refused.error.message === `table ${name} may not be dropped`))
      return null;
    const tail = lib.pointer(lib.out + 4);
    if (!hasKeyword(lib.text(refused.at, tail - refused.at), 'EXISTS')) return null;
    const statement = refused.preparePlaceholder();
    this.#restoreText(refused);
    return { statement, tail };
  }

  #alterColumn(refused: Refused): Prepared | null {
    const text = this.#textOf(refused);
    const change = parseColumnChange(text);
    if (change === null) return null;
    if (this.#handle.role !== 'schema') throw roleFailure('schema', this.#handle.role);
    const statement = refused.preparePlaceholder();
    this.#restoreText(refused);
    this.#columnChanges.set(statement, change);
    return { statement, tail: refused.at + Buffer.byteLength(text.slice(0, change.end)) };
  }

  #writeDumpedEntry(refused: Refused): Prepared | null {
    if (!this.dumpedTables.beginEntry(this.#textOf(refused))) return null;
    this.#restoreText(refused);
    try {
      const prepared = refused.prepareAgain();
      this.#dumpedEntry = prepared.statement;
      return prepared;
    } catch (thrown) {
      this.dumpedTables.endEntry();
      throw thrown;
    }
  }

  #textOf({ at, length, sql }: Refused): string {
    return sql ?? this.#env.lib.text(at, length);
  }

  /** The engine's own statements use the scratch memory in which a single statement lies. */
  #restoreText({ at, length, sql }: Refused): void {
    if (sql === null) return;
    const { heap } = this.#env.lib;
    heap.write(sql, at, length, 'utf8');
    heap[at + length] = 0;
  }
}

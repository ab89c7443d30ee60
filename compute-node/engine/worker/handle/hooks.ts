/** The part of a feature (thread-feature.ts) that a handle calls. Only `recordFates` concerns ordinary statements. */
import type { SqlFailure, SqlRole, SqlValue } from '../../api.ts';
import type { RowFates } from '../../database-file/row-fates.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';
import type { SchemaEditor } from './schema-editor.ts';

export interface HandleHooks {
  /** Prepares a statement that SQLite has refused in another way. Returns null unless it belongs to the feature. */
  prepareRefused?(refused: RefusedStatement, handle: HookedHandle): Prepared | null;
  /** Throws if a client must not make this change of the schema. */
  checkSchemaChange?(sql: string): void;
  /** Makes a change of the schema in SQLite's place. Returns false if SQLite can run `sql` as it is. */
  runSchemaChange?(sql: string, handle: HookedHandle): boolean;
  /** Returns the next step for one of SQLite's error messages, or null. */
  adviceFor?(message: string, lib: SqliteLibrary): string | null;
  /** Called once for each handle. `isWanted` returns true while commits must carry fates. Only one feature may have it. */
  recordFates?(handle: HookedHandle, isWanted: () => boolean): FateRecording;
}

/** A handle, as far as a hook may use it. sql-handle.ts describes it. */
export interface HookedHandle extends SchemaEditor {
  readonly library: SqliteLibrary;
  readonly role: SqlRole;
  readonly isWriting: boolean;
  readonly changes: number;
  queryCached(sql: string): SqlValue;
  keepingCounts<T>(work: () => T): T;
  expireStatements(): void;
}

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

/** A refused statement that SQLite may have read to its end, as it has before it looks for a table. */
export interface RefusedStatement extends Refused {
  /** Returns the statement's own text. Call it before any query, which may overwrite the text. */
  readText(): string;
  /** Replaces the statement with one that does nothing. */
  skip(): Prepared;
}

/** Follows the rows that a handle's transaction changes, for the fates that its commit carries. */
export interface FateRecording {
  beforeStep(statement: PreparedStatement): void;
  afterFailedStep(statement: PreparedStatement): void;
  afterStatement(statement: PreparedStatement): void;
  /** These two are called around changes that no statement makes, the second only if they have failed. */
  beforeRowChanges(): void;
  undoRowChanges(): void;
  /** Returns what the commit must carry, or null. */
  fates(): RowFates | null;
  endTransaction(): void;
  close(): void;
}

/**
 * Steps a handle's statements, with every rule that applies before, around and after SQLite's own step. Each rule has
 * a file of its own. This one has their order.
 */
import type { SqlFailure } from '../../api.ts';
import type { RowFates } from '../../database-file/row-fates.ts';
import type { QuotedText } from './quoted-text.ts';
import { failure } from '../sqlite/sql-errors.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';
import type { VolumeFile } from '../vfs/volume-file.ts';
import type { Authorizer } from './authorizer.ts';
import type { Dialect } from './dialect.ts';
import type { DroppedParents } from './dropped-parents.ts';
import type { FailureReasons } from './failure-reasons.ts';
import type { FalseShadowTables } from './false-shadow-tables.ts';
import { SizeLimit } from './size-limit.ts';
import type { StrictNames } from '../sqlite/strict-names.ts';
import { type TempDatabase, writesTempHeader } from './temp-database.ts';
import type { FateRecording, HookedHandle } from './hooks.ts';
import type { HandleEnvironment, HandleUser } from './handle-types.ts';

const ROW = 100;
const DONE = 101;

/** The part of the handle (sql-handle.ts) that the guards use. */
interface SteppingHandle extends HookedHandle {
  readonly file: VolumeFile;
  readonly user: HandleUser | null;
  holdsWriterLock(): boolean;
  queryNumber(sql: string): number;
  lastError(): SqlFailure;
}

/** The state that the guards share with their handle. */
interface GuardParts {
  readonly authorizer: Authorizer;
  readonly reasons: FailureReasons;
  readonly falseShadows: FalseShadowTables;
  readonly strictNames: StrictNames;
  readonly quotedText: QuotedText;
  readonly dialect: Dialect;
  readonly parents: DroppedParents;
  readonly tempDatabase: TempDatabase;
}

export class StepGuards {
  readonly sizeLimit: SizeLimit;
  /** The statement that SQLite is running, or null. */
  stepping: PreparedStatement | null = null;
  /** True if SQLite's cache may grow for that statement. */
  mayGrowCache = false;
  /** True if the current client has run a schema statement, which opens the temporary database. */
  hasChangedSchema = false;
  readonly #env: HandleEnvironment;
  readonly #handle: SteppingHandle;
  readonly #parts: GuardParts;
  readonly #fates: FateRecording | undefined;

  constructor(env: HandleEnvironment, handle: SteppingHandle, parts: GuardParts) {
    this.#env = env;
    this.#handle = handle;
    this.#parts = parts;
    this.sizeLimit = new SizeLimit(env.maxSize);
    const recorder = env.features.find(({ recordFates }) => recordFates);
    this.#fates = recorder?.recordFates?.(handle, () => env.recordsFates());
  }

  /** Returns true if a row is available, or false when the statement is done. */
  step(statement: PreparedStatement): boolean {
    const { dialect, parents, falseShadows } = this.#parts;
    this.#beforeStep(statement);
    if (statement.kind === 'schema' && dialect.runEmulated(statement)) return false;
    const rc = parents.concerns(statement)
      ? parents.step(statement, () => falseShadows.step(statement, this.#stepStrictly))
      : falseShadows.step(statement, this.#stepStrictly);
    this.#throwIfFailed(statement, rc);
    if (rc === ROW) return true;
    this.#afterStatement(statement);
    return false;
  }

  setVacuuming(on: boolean): void {
    if (on) this.#parts.tempDatabase.beforeVacuum();
    this.#parts.authorizer.isVacuuming = on;
  }

  /** Runs `change` with the rules for a statement that changes rows. Its `code` is SQLite's. */
  changeRows<T extends { readonly code: number }>(change: () => T): T {
    this.#fates?.beforeRowChanges();
    this.#parts.reasons.clear();
    this.sizeLimit.noteOtherWrite();
    const outcome = change();
    if (outcome.code !== 0) this.#fates?.undoRowChanges();
    return outcome;
  }

  /** Returns what the commit must carry, or null. Without a recording it says 'unknown', because null means that every row has kept its key. */
  fates(): RowFates | null {
    if (this.#fates !== undefined) return this.#fates.fates();
    return this.#env.recordsFates() ? 'unknown' : null;
  }

  endTransaction(): void {
    this.#fates?.endTransaction();
    this.#parts.parents.endTransaction();
    this.#parts.quotedText.endTransaction();
  }

  close(): void {
    this.#fates?.close();
  }

  #beforeStep(statement: PreparedStatement): void {
    const { dialect, reasons, tempDatabase } = this.#parts;
    if (statement.kind === 'schema') {
      this.hasChangedSchema = true;
      tempDatabase.beforeSchemaChange();
    }
    if (statement.kind === 'schema' || dialect.isDumpedEntry(statement)) this.#removeQuotedText(statement);
    this.#fates?.beforeStep(statement);
    reasons.clear();
    this.sizeLimit.noteStep(statement, this.#handle.isWriting);
  }

  #removeQuotedText({ isExplain }: PreparedStatement): void {
    const handle = this.#handle;
    const { authorizer, quotedText } = this.#parts;
    // An applier must keep the definitions of the two sides as they are.
    const mayWrite = !isExplain && handle.holdsWriterLock() && handle.user?.options.isApplier !== true;
    if (!mayWrite || authorizer.isBypassed || handle.file.hasStrictNames) return;
    handle.keepingCounts(() => authorizer.bypass(() => quotedText.remove()));
  }

  readonly #stepStrictly = (statement: PreparedStatement): number =>
    this.#parts.strictNames.step(statement, this.#stepOnce);

  readonly #stepOnce = (statement: PreparedStatement): number => {
    this.stepping = statement;
    // A maximum size is checked as pages leave SQLite's cache, which must not be long after their statement.
    this.mayGrowCache =
      statement.kind === 'dml' && !this.#handle.file.isPrivate && this.#env.maxSize.bytes === null;
    const rc = statement.step();
    this.stepping = null;
    return rc;
  };

  #throwIfFailed(statement: PreparedStatement, rc: number): void {
    const handle = this.#handle;
    if (rc !== ROW && rc !== DONE) this.#fates?.afterFailedStep(statement);
    const interruption = handle.file.missPolicy?.interruption;
    if (interruption != null) throw interruption;
    if (rc !== ROW && rc !== DONE) throw handle.lastError();
    // SQLite's integrity check continues after a failed read, and would report the page as damaged.
    const { storage } = this.#parts.reasons;
    if (storage !== null && statement.isReadonly && statement.columns().length > 0) {
      const stop = storage.code === 'INTERRUPTED' ? handle.user?.stopReason() : null;
      throw stop ?? failure(storage.code, storage.message);
    }
  }

  #afterStatement(statement: PreparedStatement): void {
    const { authorizer, dialect, tempDatabase } = this.#parts;
    dialect.noteDone(statement);
    this.#fates?.afterStatement(statement);
    this.#env.vfs.trimStatementJournals();
    if (statement.kind === 'vacuum' && !statement.isExplain) this.#env.notes.autoVacuum = null;
    if (statement.kind === 'pragma') tempDatabase.afterPragma(statement);
    if (statement.kind === 'pragma' && writesTempHeader(statement)) authorizer.leavesTrace = true;
    // SQL has many ways to create a temporary table, view or trigger, but all of them show up here.
    if (statement.kind === 'schema' && !authorizer.leavesTrace)
      authorizer.leavesTrace = this.#handle.queryNumber('SELECT count(*) FROM sqlite_temp_schema') > 0;
  }
}

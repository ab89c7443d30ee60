/**
 * Keeps a handle's fate log in step with its transaction while the volume has a deployment.
 *
 * Invariants
 * 1. The log has no change that SQLite has undone, by a failed statement or by a rollback to a savepoint.
 * 2. If a transaction changed rows before the recording began, its commit says that their fates are unknown.
 */
import type { SqlValue } from '../../engine/api.ts';
import type { RowFates } from '../../engine/database-file/row-fates.ts';
import { transactionStatementOf } from '../../engine/sql/transaction-statement.ts';
import type { PreparedStatement } from '../../engine/worker/sqlite/statement.ts';
import { FateLog } from './fate-log.ts';
import type { FateRecording, HookedHandle } from '../../engine/worker/handle/hooks.ts';

export class FateRecorder implements FateRecording {
  readonly #connection: HookedHandle;
  readonly #isWanted: () => boolean;
  #log: FateLog | null = null;
  /** The schema cookie for which the log has the tables' keys, or null. */
  #cookie: SqlValue = null;
  /** What the open transaction has done. */
  #hasKeys = false;
  #hasChangedSchema = false;
  #hasMissedRows = false;
  /** The savepoints since the transaction's first write. Any other savepoint is at position 0. */
  readonly #savepoints: { readonly name: string | null; readonly position: number }[] = [];
  /** The position at which the running statement began. */
  #start = 0;

  constructor(connection: HookedHandle, isWanted: () => boolean) {
    this.#connection = connection;
    this.#isWanted = isWanted;
  }

  beforeStep(statement: PreparedStatement): void {
    if (statement.changesRows) this.beforeRowChanges();
    if (statement.kind !== 'schema') return;
    this.#log?.forgetKeys();
    [this.#cookie, this.#hasKeys, this.#hasChangedSchema] = [null, false, true];
  }

  beforeRowChanges(): void {
    // A statement may have ended without a write to the volume, and so without `endTransaction`.
    if (!this.#connection.isWriting) this.endTransaction();
    const log = this.#currentLog();
    if (log === null) {
      this.#hasMissedRows = true;
      return;
    }
    if (!this.#hasKeys) {
      // The cookie of a schema that is then rolled back would be used again.
      const cookie = this.#hasChangedSchema
        ? null
        : this.#connection.queryCached('PRAGMA main.schema_version');
      if (cookie === null || cookie !== this.#cookie) log.readKeys((sql) => this.#connection.queryRows(sql));
      [this.#cookie, this.#hasKeys] = [cookie, true];
    }
    this.#start = log.position;
  }

  /** A statement that fails with the conflict clause FAIL keeps its changes, and counts them. */
  afterFailedStep(statement: PreparedStatement): void {
    if (statement.changesRows && this.#connection.changes === 0) this.undoRowChanges();
  }

  undoRowChanges(): void {
    this.#log?.rollBackTo(Math.min(this.#start, this.#log.position));
  }

  afterStatement(statement: PreparedStatement): void {
    const log = this.#log;
    if (log === null || statement.mayWrite || statement.isQuery || !this.#connection.isWriting) return;
    const { effect, name } = transactionStatementOf(statement.sql);
    const at = this.#savepoints.findLastIndex((savepoint) => savepoint.name === name);
    if (effect === 'savepoint') this.#savepoints.push({ name, position: log.position });
    if (effect === 'release') this.#savepoints.length = Math.max(at, 0);
    if (effect !== 'rollback-to') return;
    log.rollBackTo(this.#savepoints[at]?.position ?? 0);
    this.#savepoints.length = at + 1;
  }

  /** Returns what the commit must carry, or null. */
  fates(): RowFates | null {
    if (!this.#isWanted()) return null;
    const fates = this.#hasMissedRows ? 'unknown' : (this.#log?.fates() ?? []);
    return fates.length === 0 ? null : fates;
  }

  endTransaction(): void {
    this.#log?.clear();
    this.#savepoints.length = 0;
    [this.#hasKeys, this.#hasChangedSchema, this.#hasMissedRows] = [false, false, false];
  }

  close(): void {
    this.#log?.close();
    this.#log = null;
  }

  #currentLog(): FateLog | null {
    if (!this.#isWanted()) this.close();
    else if (this.#log === null) {
      this.#log = new FateLog(this.#connection.library, this.#connection.database);
      this.#savepoints.length = 0;
      [this.#cookie, this.#hasKeys] = [null, false];
      // Without a hook, SQLite has prepared a DELETE of all rows so that it does not visit them.
      this.#connection.expireStatements();
    }
    return this.#log;
  }
}

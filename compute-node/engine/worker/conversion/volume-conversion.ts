/**
 * Converts a volume that another version of SQLite has computed, in one commit before its first write. A volume without
 * computed parts needs no commit: its next one carries the stamp (vfs/volume-file.ts).
 *
 * The conversion runs on a handle of its own, under the writer lock of the client that wants to write. That client's
 * limits do not apply, or a volume that takes longer than they allow could never be written again.
 */
import { assert } from '../../../../src/base/assert.ts';
import { SqlFailure } from '../../api.ts';
import { versionText } from '../../database-file/sqlite-stamp.ts';
import type { FromWorker } from '../../worker-messages.ts';
import type { HandleUser } from '../handle/handle-types.ts';
import type { SqlHandle } from '../handle/sql-handle.ts';
import { asSqlFailure } from '../sqlite/sql-errors.ts';
import { convertTables } from './convert-tables.ts';

export interface ConversionEnvironment {
  /** Returns a number that changes with the schema of the newest state. */
  schemaVersion(): number;
  /** Returns true if another version of SQLite has computed the newest state. */
  isForeign(): boolean;
  /** Runs `work` on a new handle that has no limit on the size of a transaction. */
  withOwnHandle(user: HandleUser, work: (handle: SqlHandle) => void): void;
  post(message: FromWorker): void;
}

export class VolumeConversion {
  readonly #env: ConversionEnvironment;
  /** The schema version that is known to need no conversion. An import can replace it. */
  #clearedVersion: number | null = null;
  #isConverting = false;
  #isWanted = false;

  constructor(env: ConversionEnvironment) {
    this.#env = env;
  }

  /** True if the newest state needs no conversion, or is being converted. */
  get mayWrite(): boolean {
    return this.#isConverting || this.#clearedVersion === this.#env.schemaVersion();
  }

  /** Returns true if a write must call `run` first. Throws a SqlFailure if the header cannot be read. */
  isDue(): boolean {
    const env = this.#env;
    if (this.#clearedVersion === env.schemaVersion()) return false;
    try {
      if (env.isForeign()) return true;
    } catch (thrown) {
      throw asSqlFailure(thrown);
    }
    this.#clearedVersion = env.schemaVersion();
    return false;
  }

  /** Records that a statement has had to do without the computed indexes. */
  noteWanted(): void {
    if (!this.#isWanted) this.#env.post({ kind: 'conversion-wanted' });
    this.#isWanted = true;
  }

  /** Call it when `writer` has the lock of a writable volume. */
  run(writer: HandleUser): void {
    this.#isWanted = true;
    try {
      this.#env.withOwnHandle(converterFor(writer), (handle) =>
        handle.unauthorized(() => this.#convert(handle)),
      );
    } catch (thrown) {
      this.#isWanted = false;
      // Clients that give up sooner than it takes would each begin it again.
      if (writer.isClosing) this.noteWanted();
      const { error } = asSqlFailure(thrown);
      const message = `the volume must be converted to this version of SQLite, which failed: ${error.message}`;
      throw new SqlFailure({ ...error, message });
    } finally {
      this.#isConverting = false;
    }
    this.#clearedVersion = this.#env.schemaVersion();
  }

  #convert(handle: SqlHandle): void {
    const startMs = performance.now();
    handle.setReadMode('head');
    this.#isConverting = true;
    handle.execute('PRAGMA foreign_keys = OFF; PRAGMA ignore_check_constraints = ON; BEGIN IMMEDIATE');
    // This loads the schema of the newest state.
    handle.queryNumber('SELECT count(*) FROM main.sqlite_schema');
    const { foreignReads: reads } = handle;
    const { foreign } = handle.file;
    assert(foreign !== null && reads?.follow(foreign, true) === true, 'the schema to convert is not loaded');
    const { tables, schema } = reads;
    if (tables.length === 0) return;
    reads.mayHide = false;
    const problems = convertTables(handle, schema, tables);
    handle.execute('COMMIT');
    const report = {
      from: versionText(foreign.stamp),
      to: versionText(handle.sqliteVersion),
      tables: tables.map(({ table }) => table.name),
      problems,
      tookMs: Math.round(performance.now() - startMs),
    };
    this.#env.post({ kind: 'converted', report });
  }
}

function converterFor(writer: HandleUser): HandleUser {
  return {
    client: Symbol(),
    isClosing: false,
    givenReadPoint: null,
    options: { readonly: false, role: 'schema', isInternal: true, isApplier: true, hasOnlyOwnSql: true },
    holdsWriterLock: () => writer.holdsWriterLock(),
    stopReason: () => {
      const reason = writer.stopReason();
      return writer.isClosing ? reason : null;
    },
    duringStep: () => writer.duringStep(),
  };
}

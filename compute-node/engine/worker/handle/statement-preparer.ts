/**
 * Turns a handle's SQL text into prepared statements, against the schema at the statement's read point. It
 * also answers the PRAGMAs that the engine emulates, and passes what SQLite refuses to the dialect (dialect.ts).
 */
import { assert } from '../../../../src/base/assert.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import type { SqlFailure, SqlRole, SqlValue } from '../../api.ts';
import {
  isPragmaQuery,
  isTrue,
  kindOf,
  mayAnalyze,
  mayCheckIntegrity,
  type StatementKind,
} from '../../sql/text.ts';
import { isBlank } from '../../sql/words.ts';
import type { ConnectionFunctions } from '../sqlite/connection-functions.ts';
import type { PlanMasks } from '../sqlite/private-structs.ts';
import {
  evaluatePragma,
  type PragmaResult,
  type PragmaSettings,
  resultSql,
  UNKNOWN_PRAGMA,
} from '../sqlite/pragmas.ts';
import type { QuotedText } from './quoted-text.ts';
import { CODE_ERROR, failure } from '../sqlite/sql-errors.ts';
import type { Pointer } from '../sqlite/sqlite-library.ts';
import { PreparedStatement } from '../sqlite/statement.ts';
import { LOCK, type VolumeFile } from '../vfs/volume-file.ts';
import type { Authorizer } from './authorizer.ts';
import type { Dialect } from './dialect.ts';
import type { Prepared } from './hooks.ts';
import { type FailureReasons, tooBig } from './failure-reasons.ts';
import type { FalseShadowTables } from './false-shadow-tables.ts';
import type { ForeignKeys } from './foreign-keys.ts';
import type { ConnectionSetup } from './open-connection.ts';
import type { PreparedStatements } from './prepared-statements.ts';
import type { SchemaEditor } from './schema-editor.ts';
import type { CachedSchema } from './schema-versions.ts';
import type { StrictNames, StrictNamesEnvironment } from '../sqlite/strict-names.ts';
import type { ForeignReads } from '../stamps/foreign-reads.ts';

const PREPARE_PERSISTENT = 1;
const CODE_CORRUPT = 11;
const CODE_TOO_BIG = 18;
/** A statement counts as a script's last if at most this many bytes of blanks and comments follow it. */
const MAX_TRAILING_BYTES = 1_024;

/** Runs one statement of a script. `offset` is the statement's position in the script, in bytes. */
export type ScriptStep<Wait, Wake> = (
  statement: PreparedStatement,
  isLast: () => boolean,
  offset: number,
) => Generator<Wait, void, Wake>;

export interface PreparerEnvironment extends ConnectionSetup, StrictNamesEnvironment {
  readonly planMasks: PlanMasks;
}

/** The part of the handle (sql-handle.ts) that the preparer uses. */
interface OwningHandle extends SchemaEditor {
  readonly role: SqlRole;
  readonly file: VolumeFile;
  readonly settings: PragmaSettings;
  readonly seenLsn: Lsn;
  readonly hasWriteTransaction: boolean;
  readonly functions: ConnectionFunctions | null;
  readonly foreignReads: ForeignReads | null;
  nextReadPoint(): Lsn;
  dataVersion(): number;
  queryNumber(sql: string, args?: readonly SqlValue[]): number;
  expireStatements(): void;
  lastError(): SqlFailure;
}

/** The state that the preparer shares with its handle. */
interface SharedParts {
  readonly authorizer: Authorizer;
  readonly reasons: FailureReasons;
  readonly schema: CachedSchema;
  readonly statements: PreparedStatements;
  readonly foreignKeys: ForeignKeys;
  readonly falseShadows: FalseShadowTables;
  readonly strictNames: StrictNames;
  readonly quotedText: QuotedText;
  readonly dialect: Dialect;
}

/**
 * Returns true if statements of this kind are worth caching. PRAGMAs take effect and produce their result at
 * prepare time, and schema changes are rarely run twice.
 */
function isWorthCaching(kind: StatementKind): boolean {
  return kind !== 'pragma' && kind !== 'schema';
}

export class StatementPreparer {
  readonly #env: PreparerEnvironment;
  readonly #handle: OwningHandle;
  readonly #parts: SharedParts;
  /** The engine's result for the statement's own PRAGMA. Undefined until SQLite has asked for it. */
  #pragmaResult: PragmaResult | null | undefined;

  constructor(env: PreparerEnvironment, handle: OwningHandle, parts: SharedParts) {
    this.#env = env;
    this.#handle = handle;
    this.#parts = parts;
  }

  /** Prepares the single statement in `sql`, or takes it from the cache. Release it with `finish`. */
  prepare(sql: string): PreparedStatement {
    // FTS5 checks an index against the segments that it has read last, and would call newer ones corrupt.
    this.#followSchema(mayCheckIntegrity(sql) && !this.#handle.hasWriteTransaction);
    const kept = this.#parts.statements.take(sql);
    if (kept !== null) return kept;
    const statement = this.prepareAgain(sql);
    if (
      isWorthCaching(statement.kind) &&
      !this.#parts.dialect.isDumpedEntry(statement) &&
      !this.#parts.authorizer.showsStatements &&
      !this.#parts.authorizer.changesStatistics
    )
      this.#parts.statements.keep(sql, statement);
    if (statement.isKept) statement.keepPlan(this.#env.planMasks);
    return statement;
  }

  /** Prepares without the cache, because a cached statement may still report outdated columns. */
  prepareAgain(sql: string): PreparedStatement {
    this.#followSchema();
    const { lib } = this.#env;
    const { statement, restBytes } = lib.withString(sql, (at, length) => {
      const prepared = this.#prepareAt(at, length, sql);
      const end = at + length;
      return {
        statement: prepared.statement,
        restBytes: prepared.tail < end ? lib.text(prepared.tail, end - prepared.tail) : '',
      };
    });
    if (statement === null) throw failure('SQL_NO_STATEMENT', 'the SQL text contains no statement');
    if (restBytes !== '' && !isBlank(restBytes)) {
      statement.finalize();
      throw failure('SQL_MANY_STATEMENTS', 'the SQL text contains more than one statement');
    }
    const replacement = statement.kind === 'pragma' ? this.#prepareResult(sql) : null;
    if (replacement !== null) statement.finalize();
    this.#parts.statements.use(replacement ?? statement);
    return replacement ?? statement;
  }

  finish(statement: PreparedStatement): void {
    this.#parts.statements.finish(statement);
    if (this.#parts.authorizer.queriesPragma) this.#handle.file.noteVersion(this.#handle.seenLsn);
    this.#parts.authorizer.queriesPragma = false;
    this.#parts.authorizer.showsStatements = false;
    this.#parts.dialect.finish(statement);
    if (statement.kind === 'schema' && !this.#parts.authorizer.isBypassed)
      this.#handle.functions?.noteSchemaChange();
  }

  /**
   * Runs `each` on the statements of a script, in order, without caching them. The text stays in SQLite's
   * memory throughout. This is a generator because `each` may have to wait.
   */
  *script<Wait, Wake>(sql: string, each: ScriptStep<Wait, Wake>): Generator<Wait, void, Wake> {
    const { lib } = this.#env;
    const start = lib.ownedString(sql);
    const end = start + Buffer.byteLength(sql);
    try {
      let at = start;
      while (at < end) {
        this.#followSchema();
        const { statement, tail } = this.#prepareAt(at, end - at, null);
        const offset = at - start;
        at = tail;
        if (statement === null) continue;
        this.#parts.statements.use(statement);
        try {
          yield* each(
            statement,
            () => end - tail <= MAX_TRAILING_BYTES && isBlank(lib.text(tail, end - tail)),
            offset,
          );
        } finally {
          this.finish(statement);
        }
      }
    } finally {
      lib.c.sqlite3_free(start);
    }
  }

  /** Returns the engine's result for the PRAGMA that SQLite is preparing, or null to leave it to SQLite. */
  pragma(name: string, argument: string | null): PragmaResult | null {
    if (this.#parts.authorizer.isBypassed) return null;
    if (argument !== null) this.#parts.authorizer.pragmas.noteOnMain(name);
    // Applications send this on close. It may run ANALYZE, which requires the schema role.
    if (name === 'optimize' && this.#handle.role !== 'schema')
      return { kind: 'value', column: '', value: null };
    const result = this.#emulate(name, argument);
    // A virtual table that the statement connects prepares PRAGMAs of its own, after the statement's.
    if (this.#pragmaResult === undefined) this.#pragmaResult = result;
    return result;
  }

  #emulate(name: string, argument: string | null): PragmaResult | null {
    if (name === 'writable_schema') return this.#parts.dialect.dumpedTables.pragma(argument);
    if (name === 'strict_names')
      return { kind: 'value', column: name, value: Number(this.#handle.file.hasStrictNames) };
    return evaluatePragma(name, argument, this.#handle.settings);
  }

  /** Prepares the first statement at `at`, a NUL-terminated string of `length` bytes. */
  #prepareAt(at: Pointer, length: number, sql: string | null): Prepared {
    try {
      return this.#compile(at, length, sql);
    } finally {
      const { setsForeignKeys } = this.#parts.authorizer;
      if (setsForeignKeys !== null) this.#noteForeignKeys(setsForeignKeys);
    }
  }

  /** SQLite sets the flag even if the PRAGMA then fails or never runs, but only running it expires statements. */
  #noteForeignKeys(argument: string): void {
    this.#parts.authorizer.setsForeignKeys = null;
    if (!this.#handle.isAutocommit) {
      this.#parts.foreignKeys.noteIgnored(isTrue(argument));
      return;
    }
    this.#parts.foreignKeys.noteSet(this.#handle.database);
    this.#handle.expireStatements();
  }

  #compile(at: Pointer, length: number, sql: string | null): Prepared {
    this.#parts.reasons.clear();
    this.#pragmaResult = undefined;
    this.#parts.authorizer.showsStatements = false;
    const { lib, limits } = this.#env;
    // Include the NUL. Otherwise SQLite copies the rest of a script for each statement, and applies its
    // length limit to all of it.
    const prepare = (): number =>
      lib.c.sqlite3_prepare_v3(
        this.#handle.database,
        at,
        length + 1,
        PREPARE_PERSISTENT,
        lib.out,
        lib.out + 4,
      );
    const compile = (): number =>
      this.#parts.strictNames.prepare(at, () => this.#parts.falseShadows.prepare(prepare));
    let code = compile();
    if (code === CODE_CORRUPT && this.#handle.functions?.withdrawAfter(this.#handle.lastError()))
      code = compile();
    if (code === CODE_ERROR && this.#handle.foreignReads?.isHiding)
      code = this.#handle.foreignReads.compileAsWrite(compile);
    if (code === 0) return this.#takePrepared(at, sql);
    return this.#parts.dialect.prepareRefused({
      at,
      length,
      sql,
      error:
        code === CODE_TOO_BIG
          ? tooBig('the SQL text of a statement', limits.maxSqlBytes)
          : this.#handle.lastError(),
      prepareAgain: () => {
        if (prepare() !== 0) throw this.#handle.lastError();
        return this.#takePrepared(at, sql);
      },
      preparePlaceholder: () => {
        const { statement } = lib.withString(UNKNOWN_PRAGMA, (pragma, bytes) =>
          this.#prepareAt(pragma, bytes, 'ALTER'),
        );
        assert(statement !== null, 'could not prepare a placeholder statement');
        return statement;
      },
    });
  }

  /** Wraps the statement that SQLite has just prepared from the text at `at`. */
  #takePrepared(at: Pointer, sql: string | null): Prepared {
    const { lib } = this.#env;
    const pointer = lib.pointer(lib.out);
    const tail = lib.pointer(lib.out + 4);
    if (pointer === 0) return { statement: null, tail: Math.max(tail, at + 1) };
    const text = sql ?? lib.text(at, tail - at);
    const statement = new PreparedStatement(lib, pointer, kindOf(text), mayAnalyze(text));
    if (statement.kind === 'schema') this.#parts.dialect.noteSchemaChange(statement, text);
    if (this.#parts.authorizer.showsStatements) this.#parts.statements.forgetOthers();
    return { statement, tail };
  }

  /** Prepares the engine's answer to the PRAGMA just prepared, or returns null if SQLite handles it. */
  #prepareResult(sql: string): PreparedStatement | null {
    const response: PragmaResult | null | undefined = isPragmaQuery(sql, 'data_version')
      ? { kind: 'value', column: 'data_version', value: this.#handle.dataVersion() }
      : this.#pragmaResult;
    if (response?.kind !== 'value') return null;
    return this.#env.lib.withString(resultSql(response), (at, length) => this.#prepareAt(at, length, sql))
      .statement;
  }

  /**
   * Makes SQLite drop its cached schema if that is incomplete or differs from the schema at the next
   * statement's read point (schema-versions.ts). Virtual tables lose what they have cached with it.
   */
  #followSchema(isForced = false): void {
    const isReading = this.#handle.file.lock !== LOCK.none;
    const isStale = this.#parts.schema.isStale(isReading, () => this.#handle.nextReadPoint());
    const { functions } = this.#handle;
    if (isStale) functions?.noteSchemaChange();
    if (isStale) this.#parts.quotedText.forget();
    // Only loading the schema shows whether it can do with functions that are new on this connection. Inside a
    // transaction it would not, because a rollback can bring back a definition that clashes with them.
    const hasNewFunctions = this.#handle.isAutocommit && functions?.define() === true;
    if (!this.#parts.dialect.dumpedTables.takeUpdates() && !isStale && !hasNewFunctions && !isForced) return;
    this.#parts.statements.forgetAll();
    // This takes no lock, even in a transaction, so it does not fix the transaction's read point.
    this.#parts.authorizer.bypass(() => this.#handle.execute('PRAGMA writable_schema=RESET'));
    this.#parts.schema.forgotten(isReading);
  }
}

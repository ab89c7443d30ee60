/** Runs the shell's statements in DuckDB, on a copy that is attached for reading only. */
import { existsSync, realpathSync, rmSync } from 'node:fs';
import type { DuckDBPreparedStatement, DuckDBType, DuckDBValue, StatementType } from '@duckdb/node-api';
import type { SqlError, SqlValue } from '../../../compute-node/engine/api.ts';
import {
  makeTempFolder,
  removeAbandonedFolders,
  type TempFolder,
} from '../../../compute-node/engine/scratch/temp-folder.ts';
import { tokensOf } from '../../../compute-node/engine/sql/tokens.ts';
import { firstWords } from '../../../compute-node/engine/sql/words.ts';
import type { OnEvent, SqlClient, SqlStatement } from '../../../compute-node/sql-client/sql-client.ts';
import { deferred } from '../../../src/base/cleanup.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import { checkStatement } from './check-statement.ts';
import type { TableLayout } from './copied-table.ts';
import { DuckSession, duckdb, failureOf } from './duckdb.ts';
import type { LocalCopy } from './local-copy.ts';

/** A decimal with at most 15 digits prints the same as the nearest double. */
const MAX_EXACT_DECIMAL = 10n ** 15n;
const INTERRUPT_POLL_MS = 100;
const SCRATCH_PREFIX = 'tidemark-analyze-';

/** DuckDB would take the time zone and the calendar from this machine, but SQLite's are fixed. */
const SETTINGS = "SET errors_as_json = true; SET TimeZone = 'UTC'; SET Calendar = 'gregorian'";
/** These statements compute nothing that the volume could answer too. */
const UNCHECKED = /^(?:BEGIN|START|COMMIT|END|ROLLBACK|ABORT|EXPLAIN|SUMMARIZE)$/;

const READ_ONLY = 'Keep a result with CREATE TEMP TABLE or COPY … TO. Change the volume with `tidemark sql`.';
/** To DuckDB the copy's tables are views, so it has several ways to refuse a write. */
const REFUSED_WRITE = /read-only mode|Can only .* base table|is not an? table/;
const TYPE_MISMATCH =
  /Could not convert|Cannot (?:compare|mix) values|explicit (?:type )?casts?|Unimplemented type for cast|can't be cast|BLOB conversion/;

export class CopyClient implements SqlClient {
  isAutocommit = true;
  /** The copy's tables when it was last attached. */
  tables: readonly TableLayout[] = [];
  readonly #copy: LocalCopy;
  readonly #session: DuckSession;
  readonly #scratch: TempFolder;
  readonly #isInteractive: boolean;
  readonly #lifetime: AbortSignal;
  #isAttached = false;
  #stop = new AbortController();

  /**
   * Brings the copy up to date. A script then sees one commit throughout. An interactive shell frees the file between
   * transactions, and updates it before each. `signal` also ends all later runs.
   */
  static async open(copy: LocalCopy, isInteractive: boolean, signal: AbortSignal): Promise<CopyClient> {
    await removeAbandonedFolders(SCRATCH_PREFIX);
    const scratch = await makeTempFolder(SCRATCH_PREFIX);
    const session = await DuckSession.open({ temp_directory: scratch.path });
    const client = new CopyClient(copy, session, scratch, isInteractive, signal);
    try {
      await client.#attach(signal);
      await session.run(SETTINGS);
      await client.#release();
      return client;
    } catch (error) {
      client.close();
      throw error;
    }
  }

  private constructor(
    copy: LocalCopy,
    session: DuckSession,
    scratch: TempFolder,
    isInteractive: boolean,
    signal: AbortSignal,
  ) {
    this.#lifetime = signal;
    this.#copy = copy;
    this.#session = session;
    this.#scratch = scratch;
    this.#isInteractive = isInteractive;
    process.once('exit', this.#removeScratch);
  }

  async run(statements: readonly SqlStatement[], onEvent: OnEvent): Promise<void> {
    this.#stop = new AbortController();
    const { signal } = this.#stop;
    this.#lifetime.throwIfAborted();
    // DuckDB forgets an interrupt that arrives just before a statement starts, so it is repeated.
    const watching = setInterval(() => {
      if (signal.aborted || this.#lifetime.aborted) this.interrupt();
    }, INTERRUPT_POLL_MS);
    try {
      await this.#attach(signal);
      for (const [step, { sql }] of statements.entries()) {
        const error = await this.#runStep(sql, step, onEvent, signal).then(
          () => null,
          (thrown: unknown) => sqlErrorOf(thrown, this.#copy.path),
        );
        signal.throwIfAborted();
        if (error !== null) return await onEvent({ kind: 'step-error', step, error });
      }
    } finally {
      clearInterval(watching);
      await this.#release();
    }
  }

  interrupt(): boolean {
    this.#stop.abort(new TidemarkError('INTERRUPTED', 'interrupted'));
    // The statements that attach and detach the copy must complete.
    if (this.#isAttached) this.#session.connection.interrupt();
    return false;
  }

  close(): void {
    this.#session.close();
    // If the removal fails, or the process exits before it ends, the listener does it.
    this.#scratch.remove().then(
      () => process.off('exit', this.#removeScratch),
      () => undefined,
    );
  }

  readonly #removeScratch = (): void => rmSync(this.#scratch.path, { recursive: true, force: true });

  async #attach(signal: AbortSignal): Promise<void> {
    if (this.#isAttached) return;
    this.tables = (await this.#copy.attach(this.#session, signal)).tables;
    this.#isAttached = true;
  }

  async #release(): Promise<void> {
    if (!this.#isAttached || !this.#isInteractive || !this.isAutocommit) return;
    this.#isAttached = false;
    await this.#copy.detach(this.#session);
  }

  async #runStep(sql: string, step: number, onEvent: OnEvent, signal: AbortSignal): Promise<void> {
    const { TRANSACTION } = duckdb().StatementType;
    // DuckDB may find several statements where the shell's splitter, which knows SQLite's syntax, saw one.
    const parts = await this.#session.connection.extractStatements(sql);
    for (let index = 0; index < parts.count; index += 1) {
      const statement = await parts.prepare(index);
      using _ = deferred(() => statement.destroySync());
      const type = statement.statementType;
      requireHarmless(type, sql, this.#copy.path);
      const [word = ''] = firstWords(sql, 1);
      if (index === 0 && !UNCHECKED.test(word)) await checkStatement(this.#session, sql, this.tables);
      // A COMMIT ends the transaction even if it fails.
      const begins = /^(?:BEGIN|START)$/.test(word);
      if (type === TRANSACTION && !begins) this.isAutocommit = true;
      await this.#stream(statement, step, onEvent, signal);
      if (begins) this.isAutocommit = false;
    }
  }

  async #stream(
    statement: DuckDBPreparedStatement,
    step: number,
    onEvent: OnEvent,
    signal: AbortSignal,
  ): Promise<void> {
    const { ResultReturnType, StatementType } = duckdb();
    const startedMs = performance.now();
    signal.throwIfAborted();
    const result = await statement.stream();
    using _ = deferred(() => result.closeSync());
    if (result.returnType === ResultReturnType.QUERY_RESULT) {
      const types = result.columnTypes();
      const isPlan = result.statementType === StatementType.EXPLAIN;
      const names = isPlan ? ['plan'] : result.columnNames();
      await onEvent({
        kind: 'step-begin',
        step,
        columns: names.map((name) => ({ name, declaredType: null })),
      });
      for await (const chunk of result.yieldRows()) {
        signal.throwIfAborted();
        const rows = isPlan
          ? chunk.flatMap(([, plan]) =>
              String(plan)
                .trimEnd()
                .split('\n')
                .map((line) => [line]),
            )
          : chunk.map((row) => row.map((value, index) => sqlValueOf(value, types[index])));
        await onEvent({ kind: 'rows', rows });
      }
    } else await result.fetchAllChunks();
    const counts = { affectedRows: result.rowsChanged, lastInsertRowid: 0n, rowsRead: 0, rowsWritten: 0 };
    await onEvent({ kind: 'step-end', step, ...counts, durationMs: performance.now() - startedMs });
  }
}

/** Converts a value to one of SQLite's types, as which the shell prints it. Anything else becomes its exact text. */
function sqlValueOf(value: DuckDBValue, type: DuckDBType | undefined): SqlValue {
  if (value === null || typeof value === 'string' || typeof value === 'bigint') return value;
  if (typeof value === 'boolean') return BigInt(value);
  const {
    DuckDBBlobValue,
    DuckDBDecimalValue,
    DuckDBStructValue,
    DuckDBTypeId,
    DuckDBUnionValue,
    DuckDBVariantValue,
  } = duckdb();
  if (typeof value === 'number') {
    if (type?.typeId !== DuckDBTypeId.DOUBLE && type?.typeId !== DuckDBTypeId.FLOAT) return BigInt(value);
    return Number.isNaN(value) ? 'NaN' : value;
  }
  if (value instanceof DuckDBBlobValue) return value.bytes;
  if (value instanceof DuckDBVariantValue) return sqlValueOf(value.value, value.type);
  if (
    value instanceof DuckDBUnionValue &&
    value.tag === 'number' &&
    value.value instanceof DuckDBStructValue
  ) {
    const { integer, approximate } = value.value.entries;
    if (typeof approximate === 'number') return typeof integer === 'bigint' ? integer : approximate;
  }
  if (value instanceof DuckDBUnionValue && type?.typeId === DuckDBTypeId.UNION)
    return sqlValueOf(value.value, type.memberTypeForTag(value.tag));
  const isShortDecimal =
    value instanceof DuckDBDecimalValue &&
    value.value < MAX_EXACT_DECIMAL &&
    value.value > -MAX_EXACT_DECIMAL;
  return isShortDecimal ? Number(String(value)) : String(value);
}

function sqlErrorOf(error: unknown, path: string): SqlError {
  const { message, offset } = failureOf(error);
  const common = { code: 'DuckDB', extendedCode: null, offset };
  if (error instanceof TidemarkError)
    return { ...common, code: error.code, message, nextStep: error.nextStep };
  if (REFUSED_WRITE.test(message))
    return { ...common, message: `the copy ${path} is read-only`, nextStep: READ_ONLY };
  return { ...common, message, nextStep: nextStepAfter(message, path) };
}

function nextStepAfter(message: string, path: string): string | undefined {
  if (message.includes('STRUCT(approximate'))
    return 'The column holds mixed types, with both integers and reals (see .schema). Select one of them, as in price.number.approximate or price.text.';
  if (message.includes('UNION('))
    return 'The column holds mixed types (see .schema). Select one of them, as in price.number or price.text.';
  if (TYPE_MISMATCH.test(message))
    return 'DuckDB converts fewer values than SQLite. See the types with .schema, and convert with TRY_CAST(x AS DOUBLE) or x::VARCHAR.';
  if (message.startsWith('Table with name'))
    return 'The copy has no views or virtual tables of the volume. Enter .tables to list what it has.';
  if (message.startsWith('Corrupt database'))
    return `Delete ${path}, and the next run loads a new one. The volume is not affected.`;
  return undefined;
}

/** Throws if a statement could change the copy although it is attached for reading. */
function requireHarmless(type: StatementType, sql: string, path: string): void {
  const { ATTACH, DETACH, COPY } = duckdb().StatementType;
  if (type === ATTACH || type === DETACH)
    throw new TidemarkError(
      'UNSUPPORTED',
      'ATTACH and DETACH are not supported, because the copy is read-only',
    );
  if (type !== COPY || !existsSync(path)) return;
  // DuckDB takes a file's name in either kind of quotes, and no COPY has a use for the copy's own file.
  const target = tokensOf(sql).find(
    ({ text }) => existsSync(text) && realpathSync(text) === realpathSync(path),
  );
  if (target !== undefined)
    throw badRequest(`${target.text} is the copy, which is read-only`, { nextStep: 'Choose another file.' });
}

/**
 * Stages imported rows in a temporary table, which blocks no other client and disappears with the connection.
 * The compute node then copies them into the target table atomically, in one short transaction.
 */
import type { SqlValue } from '../../../../compute-node/engine/api.ts';
import {
  query,
  type SqlClient,
  type SqlStatement,
  StatementError,
} from '../../../../compute-node/sql-client/sql-client.ts';
import { quoteName, sqlLiteral } from '../../../../compute-node/sql-client/literals.ts';

const STAGE = 'temp.tidemark_import_rows';
const SAVEPOINT = 'tidemark_import';
/** The most rows and bound values in one INSERT. SQLite allows 32,766 values. */
const STATEMENT_ROWS = 250;
const STATEMENT_VALUES = 30_000;
/** The most characters and rows in one request that fills the staging table. */
const MESSAGE_CHARS = 2_000_000;
const MESSAGE_ROWS = 10_000;
/**
 * The number of rows that one statement copies to the target table. Other clients' statements can run between
 * two such statements.
 */
const MOVED_ROWS = 5_000;

/** The error for a row that could not be inserted. */
export class RowError extends StatementError {
  /** The row's line in the file, or null if it could not be determined. */
  readonly line: number | null;

  constructor({ error, sql }: StatementError, line: number | null) {
    super(error, sql);
    this.line = line;
  }
}

export class Stage {
  readonly #client: SqlClient;
  readonly #table: string;
  readonly #columns: readonly string[];
  readonly #fields: string;
  /** False if the rows belong to a transaction that the user had already opened. */
  readonly #isOwnTransaction: boolean;
  /** The line in the file of each staged row. The table may have no room for another column. */
  #lines: number[] = [];
  #waiting: (readonly SqlValue[])[] = [];
  #waitingChars = 0;

  private constructor(client: SqlClient, table: string, columns: readonly string[]) {
    this.#client = client;
    this.#table = table;
    this.#columns = columns;
    this.#fields = columns.map((_, i) => `c${i}`).join(',');
    this.#isOwnTransaction = client.isAutocommit;
  }

  static async open(client: SqlClient, table: string, columns: readonly string[]): Promise<Stage> {
    const stage = new Stage(client, table, columns);
    await runAll(client, [
      ...(stage.#isOwnTransaction ? [] : [{ sql: `SAVEPOINT ${SAVEPOINT}` }]),
      { sql: `DROP TABLE IF EXISTS ${STAGE}` },
      { sql: `CREATE TEMP TABLE tidemark_import_rows(${stage.#fields})` },
    ]);
    return stage;
  }

  async add(line: number, values: readonly SqlValue[]): Promise<void> {
    this.#lines.push(line);
    this.#waiting.push(values);
    for (const value of values) this.#waitingChars += charsOf(value);
    if (this.#waiting.length >= MESSAGE_ROWS || this.#waitingChars >= MESSAGE_CHARS) await this.#send();
  }

  /**
   * Copies the staged rows `from` to `to` (1-based) into the table. `before` and `after` run in the same
   * transaction. If it throws RowError, the rows are rolled back here or by `close(false)`.
   */
  async move(
    from: number,
    to: number,
    before: readonly SqlStatement[],
    after: readonly SqlStatement[],
  ): Promise<void> {
    await this.#send();
    const begin = ['BEGIN EXCLUSIVE', 'PRAGMA defer_foreign_keys=ON'].map((sql) => ({ sql }));
    const first = [...(this.#isOwnTransaction ? begin : []), ...before];
    const moves: SqlStatement[] = [];
    for (let at = from; at <= to; at += MOVED_ROWS)
      moves.push(this.#insert(at, Math.min(to, at + MOVED_ROWS - 1)));
    const end = this.#isOwnTransaction ? [{ sql: 'COMMIT' }] : [];
    const failed = await firstFailure(this.#client, [...first, ...moves, ...after, ...end], true);
    if (failed === null) return;
    const move = failed.step - first.length;
    const refused =
      moves[move] === undefined
        ? await this.#orphan(failed.error)
        : await this.#refusedRow(failed.error, from + move * MOVED_ROWS, to);
    if (this.#isOwnTransaction && !this.#client.isAutocommit)
      await runAll(this.#client, [{ sql: 'ROLLBACK' }]);
    throw refused;
  }

  async clear(): Promise<void> {
    await runAll(this.#client, [{ sql: `DELETE FROM ${STAGE}` }]);
    this.#lines = [];
  }

  /** Drops the staging table. An incomplete import in the user's transaction rolls back to its savepoint. */
  async close(isComplete: boolean): Promise<void> {
    if (!this.#isOwnTransaction && this.#client.isAutocommit) return;
    const end = this.#isOwnTransaction
      ? []
      : [...(isComplete ? [] : [{ sql: `ROLLBACK TO ${SAVEPOINT}` }]), { sql: `RELEASE ${SAVEPOINT}` }];
    await runAll(this.#client, [{ sql: `DROP TABLE IF EXISTS ${STAGE}` }, ...end]);
  }

  #insert(from: number, to: number): SqlStatement {
    const columns = this.#columns.map(quoteName).join(', ');
    return {
      sql: `INSERT INTO ${quoteName(this.#table)} (${columns}) SELECT ${this.#fields} FROM ${STAGE} WHERE rowid BETWEEN ? AND ? ORDER BY rowid`,
      args: [BigInt(from), BigInt(to)],
    };
  }

  async #send(): Promise<void> {
    const width = this.#columns.length;
    const size = Math.max(1, Math.min(STATEMENT_ROWS, Math.floor(STATEMENT_VALUES / width)));
    const head = `INSERT INTO ${STAGE} VALUES `;
    const plain = `(${Array(width).fill('?').join(',')})`;
    const statements: SqlStatement[] = [];
    for (let from = 0; from < this.#waiting.length; from += size) {
      const rows = this.#waiting.slice(from, from + size);
      const texts = rows.map((row) =>
        row.some(hasNoJson) ? `(${row.map((v) => (hasNoJson(v) ? sqlLiteral(v) : '?')).join(',')})` : plain,
      );
      statements.push({
        sql: head + texts.join(','),
        args: rows.flat().filter((value) => !hasNoJson(value)),
      });
    }
    await runAll(this.#client, statements);
    this.#waiting = [];
    this.#waitingChars = 0;
  }

  /** Finds the first row at or after `first` that the table rejects, by bisection. */
  async #refusedRow(error: StatementError, first: number, last: number): Promise<RowError> {
    if (error.error.code !== 'SQLITE_CONSTRAINT') return new RowError(error, null);
    let from = first;
    let to = Math.min(last, first + MOVED_ROWS - 1);
    while (from < to) {
      // Some constraints end the transaction themselves.
      if (this.#client.isAutocommit) return new RowError(error, null);
      const middle = Math.floor((from + to) / 2);
      if ((await firstFailure(this.#client, [this.#insert(from, middle)], false)) === null) from = middle + 1;
      else to = middle;
    }
    return new RowError(error, this.#lines[from - 1] ?? null);
  }

  /** Finds a row that violates a foreign key. Keys are checked at commit, so rows may be in any order. */
  async #orphan(error: StatementError): Promise<RowError> {
    if (error.error.extendedCode !== 'SQLITE_CONSTRAINT_FOREIGNKEY' || this.#client.isAutocommit)
      return new RowError(error, null);
    const own = this.#columns.map((name) => `t.${quoteName(name)}`);
    const isSame = `(${own.join()}) IS (${own.map((_, i) => `s.c${i}`).join()})`;
    const [row] = await query(
      this.#client,
      `SELECT s.rowid, f.parent FROM (SELECT rowid AS id, parent FROM pragma_foreign_key_check(?) LIMIT 100) AS f
       JOIN ${quoteName(this.#table)} AS t ON t.rowid = f.id JOIN ${STAGE} AS s ON ${isSame} LIMIT 1`,
      [this.#table],
    );
    if (row === undefined) return new RowError(error, null);
    const message = `${error.error.message}: it refers to a row of ${row[1]} that does not exist`;
    return new RowError(
      new StatementError({ ...error.error, message }, error.sql),
      this.#lines[Number(row[0]) - 1] ?? null,
    );
  }
}

/** Estimates a value's size in a request, where a blob is in base64. */
export function charsOf(value: SqlValue): number {
  if (value instanceof Uint8Array) return Math.ceil((4 * value.length) / 3);
  return typeof value === 'string' ? value.length : 8;
}

/** Returns true for infinities and negative zero, which JSON cannot represent. */
function hasNoJson(value: SqlValue): boolean {
  return typeof value === 'number' && (!Number.isFinite(value) || Object.is(value, -0));
}

interface Failure {
  readonly step: number;
  readonly error: StatementError;
}

async function firstFailure(
  client: SqlClient,
  statements: readonly SqlStatement[],
  mustEnd: boolean,
): Promise<Failure | null> {
  let failure: Failure | null = null;
  await client.run(
    statements,
    (event) => {
      if (event.kind !== 'step-error') return;
      failure = {
        step: event.step,
        error: new StatementError(event.error, statements[event.step]?.sql ?? ''),
      };
    },
    { mustEnd },
  );
  return failure;
}

async function runAll(client: SqlClient, statements: readonly SqlStatement[]): Promise<void> {
  if (statements.length === 0) return;
  const failure = await firstFailure(client, statements, false);
  if (failure !== null) throw failure.error;
}

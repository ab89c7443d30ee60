/** Runs statements on one connection to a volume. */
import type { SqlClient, SqlStatement } from '../../compute-node/sql-client/sql-client.ts';
import type { SqlError, SqlValue } from '../../compute-node/engine/api.ts';
import { type ErrorCode, TidemarkError } from '../../src/base/errors.ts';

export type SqlConnection = Pick<SqlClient, 'run' | 'isAutocommit' | 'close'>;
export type Connect = () => Promise<SqlConnection>;
export type Rows = readonly (readonly SqlValue[])[];

/** Returns the same connection for statements with small results, such as those on the journal. */
export function forSmallResults(connection: SqlConnection): SqlConnection {
  return {
    run: (statements, onEvent) => connection.run(statements, onEvent, { isSmall: true }),
    get isAutocommit() {
      return connection.isAutocommit;
    },
    close: () => connection.close(),
  };
}

export class FailedStatement extends TidemarkError {
  /** The statement's position in the list that was run. */
  readonly step: number;
  /** The byte offset of the error in the statement, if SQLite gave one. */
  readonly offset: number | null;

  constructor(error: SqlError, step: number) {
    super(error.code as ErrorCode, error.message, { nextStep: error.nextStep });
    this.step = step;
    this.offset = error.offset;
  }
}

/** Runs the statements in one round trip, and returns the rows of each. Throws FailedStatement at the first error. */
export async function queryAll(
  connection: SqlConnection,
  statements: readonly (SqlStatement | string)[],
): Promise<readonly Rows[]> {
  const results = statements.map((): (readonly SqlValue[])[] => []);
  await runAll(connection, statements, (step, rows) => results[step]?.push(...rows));
  return results;
}

export async function queryOne(connection: SqlConnection, statement: SqlStatement | string): Promise<Rows> {
  return (await queryAll(connection, [statement]))[0] ?? [];
}

/** Runs the statements as `queryAll` does, but keeps no rows. */
export async function runAll(
  connection: SqlConnection,
  statements: readonly (SqlStatement | string)[],
  onRows: (step: number, rows: Rows) => void = () => {},
): Promise<void> {
  if (statements.length === 0) return;
  let step = 0;
  let failure: FailedStatement | undefined;
  await connection.run(
    statements.map((statement) => (typeof statement === 'string' ? { sql: statement } : statement)),
    (event) => {
      if (event.kind === 'step-begin') step = event.step;
      else if (event.kind === 'rows') onRows(step, event.rows);
      else if (event.kind === 'step-error') failure ??= new FailedStatement(event.error, event.step);
    },
  );
  if (failure !== undefined) throw failure;
}

/** Like `runAll`, but returns the error if SQLite rejects a statement or its values. */
export async function rejectionOf(...args: Parameters<typeof runAll>): Promise<FailedStatement | null> {
  const error: unknown = await runAll(...args).catch((thrown: unknown) => thrown);
  if (error instanceof FailedStatement && /^SQLITE_(?:ERROR|CONSTRAINT|MISMATCH)/.test(error.code))
    return error;
  return error === undefined ? null : Promise.reject(error);
}

/** Runs the user's SQL. Reads are streamed up to a row limit, and writes run to completion. */
import { ApiError, committing } from '../../api/request.ts';
import { type Column, describe, executeAsTyped, executeAll, readRows } from '../../api/sql.ts';
import type { Value } from '../../api/value.ts';
import { leavesTransactionOpen } from './statements.ts';

export const MAX_ROWS = 1_000;

export interface Outcome {
  readonly columns: readonly Column[];
  readonly rows: readonly (readonly Value[])[];
  /** True if the result has more rows than are shown. */
  readonly isCut: boolean;
  /** Every row of the result, or null if reading stopped before the end. */
  readonly allRows: Outcome['rows'] | null;
  readonly isWrite: boolean;
  readonly changedRows: number;
  readonly rowsRead: number | null;
  readonly tookMs: number;
  readonly commitLsn: number | null;
}

export async function run(place: string, sqls: readonly string[], signal: AbortSignal): Promise<Outcome> {
  // A user who saw BEGIN succeed would expect a later ROLLBACK to undo the statements in between.
  if (leavesTransactionOpen(sqls)) {
    throw new ApiError(0, {
      code: 'BAD_REQUEST',
      message: 'nothing was run: a transaction cannot stay open from one run to the next',
      nextStep: 'select the whole transaction, from BEGIN to COMMIT, and run the selection',
    });
  }
  const startedMs = performance.now();
  const [sql = ''] = sqls;
  if (sqls.length > 1) {
    const { results, commitLsn } = await executeAll(
      place,
      sqls.map((one) => ({ sql: one })),
      signal,
    );
    const last = results.findLast(({ cols }) => cols.length > 0) ?? results.at(-1)!;
    const changedRows = results.reduce((sum, { affected_row_count }) => sum + affected_row_count, 0);
    return {
      ...outcomeOf(last, startedMs),
      isWrite: commitLsn !== null || changedRows > 0,
      changedRows,
      commitLsn,
    };
  }
  const { is_readonly } = await describe(place, sql, signal);
  if (is_readonly) return read(place, sql, signal, startedMs);
  const result = await committing(executeAsTyped(place, sql, [], signal));
  return { ...outcomeOf(result, startedMs), isWrite: true, commitLsn: result.commit_lsn };
}

async function read(place: string, sql: string, signal: AbortSignal, startedMs: number): Promise<Outcome> {
  let columns: readonly Column[] = [];
  const rows: (readonly Value[])[] = [];
  let rowsRead: number | null = null;
  let isCut = false;
  for await (const entry of readRows(place, { sql }, signal)) {
    if (entry.type === 'step_begin') columns = entry.cols;
    if (entry.type === 'step_end') rowsRead = entry.rows_read;
    if (entry.type !== 'row') continue;
    if (rows.length === MAX_ROWS) {
      isCut = true;
      break;
    }
    rows.push(entry.row);
  }
  const tookMs = performance.now() - startedMs;
  return {
    columns,
    rows,
    isCut,
    allRows: isCut ? null : rows,
    isWrite: false,
    changedRows: 0,
    rowsRead,
    tookMs,
    commitLsn: null,
  };
}

function outcomeOf(
  { cols, rows, affected_row_count, rows_read }: Awaited<ReturnType<typeof executeAll>>['results'][number],
  startedMs: number,
): Omit<Outcome, 'isWrite' | 'commitLsn'> {
  return {
    columns: cols,
    rows: rows.slice(0, MAX_ROWS),
    isCut: rows.length > MAX_ROWS,
    allRows: rows,
    changedRows: affected_row_count,
    rowsRead: rows_read,
    tookMs: performance.now() - startedMs,
  };
}

/**
 * Runs the user's SQL on one stream, and records what became of each statement. A write is committed by a
 * request of its own, which Stop never aborts. So a write that is stopped or cut off before it has no effect.
 */
import { mentionsModel } from '../../../compute-node/features/models/calls.ts';
import { pragmaOf } from '../../../compute-node/engine/sql/pragma-statement.ts';
import { INTEGRITY_PRAGMAS, isQuery, kindOf } from '../../../compute-node/engine/sql/text.ts';
import { transactionEffect } from '../../../compute-node/engine/sql/transaction-statement.ts';
import { firstWords, verbOf } from '../../../compute-node/engine/sql/words.ts';
import { timelineStatementKind } from '../../../compute-node/timelines/sql/find.ts';
import { markInternal } from '../../../src/base/internal-sql.ts';
import { ApiError, committing } from '../../api/request.ts';
import { type BatchResult, batchRequest, CLOSE, pipeline, type Result, readRows } from '../../api/sql.ts';
import type { Value } from '../../api/value.ts';
import type { Job } from '../../state/work.ts';
import { type Piece, type Unit, unitsOf } from './statements.ts';

export const MAX_ROWS = 1_000;

/** `ran` is for a statement that succeeded and left nothing to commit. */
export type Fate = 'ran' | 'committed' | 'rolled back' | 'failed' | 'stopped' | 'unknown' | 'not run';

export interface Step {
  readonly piece: Piece;
  fate: Fate;
  result: Pick<Result, 'cols' | 'rows' | 'affected_row_count' | 'rows_read' | 'rows_written'> | null;
  /** True if it failed, but committed its earlier rows, as OR FAIL does. */
  isPartial?: boolean;
}

export interface Outcome {
  readonly steps: readonly Step[];
  /** The LSNs of the commits that are known, oldest first. */
  readonly commits: number[];
  /** Why the run ended early. Stop is an AbortError. */
  error: Error | null;
  /** True if reading stopped before the last row. */
  isCut: boolean;
  tookMs: number;
}

export const onlyReads = (sql: string): boolean =>
  isQuery(sql) || verbOf(sql) === 'EXPLAIN' || INTEGRITY_PRAGMAS.includes(pragmaOf(sql)?.name ?? '');

/** Never rejects. No transaction in `pieces` may stay open. */
export async function run(
  place: string,
  pieces: readonly Piece[],
  mayWrite: boolean,
  { signal, report }: Pick<Job, 'signal' | 'report'>,
): Promise<Outcome> {
  const startedMs = performance.now();
  const steps = pieces.map((piece): Step => ({ piece, fate: 'not run', result: null }));
  const outcome: Outcome = { steps, commits: [], error: null, isCut: false, tookMs: 0 };
  const script = new Script(place, outcome, mayWrite, signal);
  try {
    if (steps.length === 1 && onlyReads(pieces[0]!.sql)) await script.read(steps[0]!);
    else
      for (const unit of unitsOf(pieces)) {
        signal.throwIfAborted();
        if (steps.length > 1) report(`statement ${unit.first + 1} of ${steps.length}`);
        await script.run(unit);
      }
  } catch (error) {
    outcome.error = error as Error;
    await script.close();
  }
  outcome.tookMs = performance.now() - startedMs;
  return outcome;
}

class Script {
  readonly #place: string;
  readonly #outcome: Outcome;
  readonly #mayWrite: boolean;
  readonly #signal: AbortSignal;
  #baton: string | null = null;

  constructor(place: string, outcome: Outcome, mayWrite: boolean, signal: AbortSignal) {
    this.#place = place;
    this.#outcome = outcome;
    this.#mayWrite = mayWrite;
    this.#signal = signal;
  }

  /** Streams a query, and cancels it after MAX_ROWS. */
  async read(step: Step): Promise<void> {
    const rows: (readonly Value[])[] = [];
    let result = { cols: [] as Result['cols'], rows, affected_row_count: 0, rows_written: 0, rows_read: 0 };
    try {
      for await (const entry of readRows(this.#place, step.piece, this.#signal)) {
        if (entry.type === 'step_begin') result = { ...result, cols: entry.cols };
        if (entry.type === 'row') this.#outcome.isCut = rows.length === MAX_ROWS;
        if (entry.type === 'step_end' || this.#outcome.isCut) {
          step.result = { ...result, rows_read: entry.type === 'step_end' ? entry.rows_read : 0 };
          step.fate = 'ran';
        } else if (entry.type === 'row') rows.push(entry.row);
        if (this.#outcome.isCut) return;
      }
      if (step.result === null) throw new Error('the connection ended before the last row');
    } catch (error) {
      [step.fate, step.result] = [fateOf(error), null];
      throw error;
    }
  }

  async run({ first, last, undone }: Unit): Promise<void> {
    const steps = this.#outcome.steps.slice(first, last + 1);
    const sqls = steps.map(({ piece }) => piece.sql);
    const closes = last === this.#outcome.steps.length - 1;
    const mayCommit = this.#mayWrite ? !sqls.every(onlyReads) : sqls.some(timelineStatementKind);
    // An interactive transaction cannot call a model.
    const hasModel = sqls.some(mentionsModel);
    const isWrapped = mayCommit && !hasModel && steps.length === 1 && fitsTransaction(sqls[0]!);
    const isSplit = isWrapped || (mayCommit && !hasModel && steps.length > 1);
    const own = (sql: string): Step => ({
      piece: { sql: markInternal(sql), from: 0, to: 0 },
      fate: 'not run',
      result: null,
    });
    const all = isWrapped ? [own('BEGIN EXCLUSIVE'), ...steps, own('COMMIT')] : steps;
    const writes = steps.filter(
      ({ piece: { sql } }) => !onlyReads(sql) && transactionEffect(sql) === 'other',
    );
    const commitCount = this.#outcome.commits.length;
    try {
      if (isSplit) await this.#send(all.slice(0, -1), false, this.#signal);
      this.#signal.throwIfAborted();
      const ends = mayCommit && transactionEffect(sqls.at(-1)!) !== 'rollback';
      const signal = !mayCommit || hasModel ? this.#signal : undefined;
      await this.#send(isSplit ? all.slice(-1) : all, closes, signal, ends);
    } catch (error) {
      const failed = steps.find(({ fate }) => fate === 'failed');
      const fate = fateOf(error);
      if (isWrapped && failed !== undefined && (error as ApiError).code.startsWith('SQLITE_CONSTRAINT')) {
        // Outside a transaction, SQLite commits what such a statement has left.
        await this.#send(all.slice(-1), true, undefined, true).catch((late) => {
          if (fateOf(late) === 'unknown') failed.fate = 'unknown';
        });
        failed.isPartial = this.#outcome.commits.length > commitCount;
      }
      // Without a response, it is not known how far the transaction had got.
      if (failed === undefined || fate === 'unknown')
        for (const step of steps) if (step.result === null || isWrapped) step.fate = fate;
      for (const step of writes)
        if (step.fate === 'ran') step.fate = fate === 'unknown' ? fate : 'rolled back';
      throw error;
    }
    const fate = this.#outcome.commits.length > commitCount ? 'committed' : 'ran';
    for (const step of writes) step.fate = fate;
    for (const [i, step] of steps.entries())
      if (undone.has(first + i) && writes.includes(step)) step.fate = 'rolled back';
  }

  /** Closing the stream rolls back its transaction. So does the compute node, if it cannot be reached now. */
  async close(): Promise<void> {
    if (this.#baton !== null)
      await pipeline(this.#place, this.#baton, [CLOSE], AbortSignal.timeout(CLOSE_MS)).catch(() => undefined);
  }

  async #send(
    steps: readonly Step[],
    closes: boolean,
    signal?: AbortSignal,
    mayCommit = false,
  ): Promise<void> {
    const pieces = steps.map(({ piece }) => piece);
    // The server lets a script create a parent table anew only if it also drops the child tables.
    const later = pieces.some(({ sql }) => verbOf(sql) === 'CREATE') ? this.#outcome.steps : [];
    const drops = later.flatMap(({ fate, piece: { sql } }) =>
      fate === 'not run' && verbOf(sql) === 'DROP' ? sql : [],
    );
    const requests = [batchRequest(pieces, drops), ...(closes ? [CLOSE] : [])];
    const request = pipeline(this.#place, this.#baton, requests, signal);
    this.#baton = null;
    const { results, baton } = await (mayCommit ? committing(request) : request);
    this.#baton = baton;
    const { step_results, step_errors } = results[0] as BatchResult;
    for (const [i, step] of steps.entries()) {
      const [result, error] = [step_results[i], step_errors[i]];
      step.fate = error == null ? 'ran' : 'failed';
      if (error != null) throw new ApiError(0, error);
      step.result = result ?? null;
      if (result?.commit_lsn != null) this.#outcome.commits.push(result.commit_lsn);
    }
  }
}

const CLOSE_MS = 5_000;

function fitsTransaction(sql: string): boolean {
  // In a transaction, DROP TABLE is not refused for the rows of a deferred foreign key.
  if (firstWords(sql, 2).join(' ') === 'DROP TABLE') return false;
  const kind = kindOf(sql);
  return (kind === 'dml' || kind === 'schema') && timelineStatementKind(sql) === null;
}

function fateOf(error: unknown): Fate {
  if ((error as Error).name === 'AbortError') return 'stopped';
  return error instanceof ApiError && error.code === 'OUTCOME_UNKNOWN' ? 'unknown' : 'failed';
}

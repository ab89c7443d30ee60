/**
 * Collects each statement's resource use and wait times for a StatementMeter. A batch's waits for the quorum
 * and for its client are attributed to its last statement, which is usually the one that commits. Its
 * wait for models is shared among the statements that call one.
 */
import { type BatchEvent, type Column, NO_USE, type SqlError, type ThreadUse } from './api.ts';
import { EncodedColumns } from './json-values.ts';
import type { BatchDone, BatchSource } from './worker-messages.ts';
import type { ExternalService } from './external-service.ts';

export interface StatementUse extends Omit<ThreadUse, 'unwritableMs'> {
  /** The SQL as sent, including its literals. */
  readonly sql: string;
  /** The result columns. */
  readonly columns: Iterable<Column>;
  readonly outcome: 'ok' | 'failed' | 'not-understood';
  /** True if the statement failed with SQLITE_BUSY_SNAPSHOT. */
  readonly isConflict?: boolean;
  /** The time from sending the statement to the engine until the client had the whole result. */
  readonly elapsedMs: number;
  readonly quorumMs: number;
  readonly clientMs: number;
  readonly modelMs: number;
  readonly rowsRead: number;
  readonly rowsReturned: number;
  readonly rowsWritten: number;
  /** The size of the redo records, if the statement committed. */
  readonly redoBytes: number;
  /** True if the statement ran on one of Tidemark's own connections. */
  readonly isInternal?: boolean;
}

export interface StatementMeter {
  /** False while measurement can be skipped. */
  readonly isMeasuring: boolean;
  took(use: StatementUse): void;
}

/** Returns a meter that reports every statement to `meter` as internal. */
export function internalMeter(meter: StatementMeter): StatementMeter {
  return {
    get isMeasuring(): boolean {
      return meter.isMeasuring;
    },
    took: (use) => meter.took({ ...use, isInternal: true }),
  };
}

interface Step {
  readonly index: number;
  columns: Iterable<Column>;
  rowsReturned: number;
  end: Extract<BatchEvent, { readonly kind: 'step-end' | 'step-error' }> | null;
}

const NO_COLUMNS: readonly Column[] = [];
/** A longer batch is reported in parts, so that its end does not stall the main thread. */
const MAX_UNREPORTED_STEPS = 1_024;

/** Collects the metrics of one batch. */
export class BatchUse {
  readonly #startMs = this.nowMs();
  readonly #steps: Step[] = [];
  #quorumMs = 0;
  #clientMs = 0;
  #modelMs = 0;
  /** The service for which the batch has waited that long. */
  #service: Pick<ExternalService, 'mayCall'> | null = null;
  #redoBytes = 0;
  #done: BatchDone | null = null;
  /** The time of the steps that are already reported. */
  #reportedMs = 0;
  readonly #meter: StatementMeter;
  readonly #source: BatchSource | null;

  /** Without `source`, nothing is reported before `report`. */
  constructor(meter: StatementMeter, source: BatchSource | null = null) {
    this.#meter = meter;
    this.#source = source;
  }

  nowMs(): number {
    return performance.now();
  }

  committed(redoBytes: number): void {
    this.#redoBytes += redoBytes;
  }

  awaitedQuorum(sinceMs: number): void {
    this.#quorumMs += this.nowMs() - sinceMs;
  }

  awaitedClient(sinceMs: number): void {
    this.#clientMs += this.nowMs() - sinceMs;
  }

  awaitedExternal(service: Pick<ExternalService, 'mayCall'>, sinceMs: number): void {
    this.#service = service;
    this.#modelMs += this.nowMs() - sinceMs;
  }

  note(event: BatchEvent): void {
    switch (event.kind) {
      case 'step-begin':
        if (this.#steps.length >= MAX_UNREPORTED_STEPS && this.#modelMs === 0 && this.#source !== null)
          this.#reportSteps(this.#source, false);
        this.#steps.push({
          index: event.step,
          columns: event.json === undefined ? event.columns : new EncodedColumns(event.json),
          rowsReturned: 0,
          end: null,
        });
        return;
      case 'rows': {
        const step = this.#steps[this.#steps.length - 1];
        if (step !== undefined) step.rowsReturned += event.json?.count ?? event.rows.length;
        return;
      }
      case 'step-end':
      case 'step-error': {
        const step = this.#steps[this.#steps.length - 1];
        if (step?.index === event.step && step.end === null) step.end = event;
        else this.#steps.push({ index: event.step, columns: NO_COLUMNS, rowsReturned: 0, end: event });
        return;
      }
      case 'step-skipped':
        return;
    }
  }

  /** Notes the output of a cancelled batch. Its rows were not returned, and the statements that it refused never ran. */
  noteDropped(events: readonly BatchEvent[]): void {
    for (const event of events) {
      if (event.kind !== 'rows' && (event.kind !== 'step-error' || event.use !== undefined)) this.note(event);
    }
  }

  /** Records that the worker has finished the batch. */
  end(done: BatchDone): void {
    this.#done = done;
  }

  report(source: BatchSource): void {
    const done = this.#done;
    if (source.kind === 'script') {
      const elapsedMs = this.nowMs() - this.#startMs;
      // SQLite never parsed the text after the failed statement.
      const outcome = done === null || done.error !== null ? 'not-understood' : 'ok';
      const step = {
        columns: NO_COLUMNS,
        rowsReturned: 0,
        rowsRead: 0,
        rowsWritten: 0,
        modelMs: this.#modelMs,
      };
      this.#reportOne(source.sql, outcome, elapsedMs, done?.use ?? NO_USE, step, true, done?.error);
      return;
    }
    this.#reportSteps(source, true);
  }

  #reportSteps(source: BatchSource, hasEnded: boolean): void {
    if (source.kind !== 'steps') return;
    const callers = new Set(
      this.#modelMs === 0
        ? null
        : this.#steps.filter(({ index }) => this.#service?.mayCall(source.steps[index]?.statement.sql ?? '')),
    );
    let leftMs = this.nowMs() - this.#startMs - this.#modelMs - this.#reportedMs;
    for (const [i, step] of this.#steps.entries()) {
      const { index, end, columns, rowsReturned } = step;
      const sql = source.steps[index]?.statement.sql;
      if (sql === undefined) continue;
      const isLast = hasEnded && i === this.#steps.length - 1;
      const ownMs = end?.kind === 'step-end' ? Math.min(leftMs, end.durationMs) : 0;
      const modelMs = callers.has(step) ? this.#modelMs / callers.size : 0;
      const takenMs = (isLast ? leftMs : ownMs) + modelMs;
      leftMs -= ownMs;
      this.#reportedMs += ownMs;
      const { rowsRead, rowsWritten } = end?.kind === 'step-end' ? end : { rowsRead: 0, rowsWritten: 0 };
      const counts = { columns, rowsReturned, rowsRead, rowsWritten, modelMs };
      // An error without usage data means that SQLite never started the statement.
      const isKnown = end?.kind !== 'step-error' || end.use !== undefined;
      const outcome = end?.kind === 'step-end' ? 'ok' : isKnown ? 'failed' : 'not-understood';
      this.#reportOne(
        sql,
        outcome,
        takenMs,
        end?.use ?? NO_USE,
        counts,
        isLast,
        end?.kind === 'step-error' ? end.error : null,
      );
    }
    this.#steps.length = 0;
  }

  #reportOne(
    sql: string,
    outcome: StatementUse['outcome'],
    elapsedMs: number,
    { pagesRead, pagesFromFile, pagesFetched, storageMs, lockMs, unwritableMs }: ThreadUse,
    counts: Pick<StatementUse, 'columns' | 'rowsRead' | 'rowsReturned' | 'rowsWritten' | 'modelMs'>,
    isLast: boolean,
    error: SqlError | null = null,
  ): void {
    const { columns, rowsRead, rowsReturned, rowsWritten, modelMs } = counts;
    // A statement goes on while its earlier rows are delivered. If it waits meanwhile, only its own wait counts.
    const leftMs = Math.max(0, elapsedMs - storageMs - lockMs - unwritableMs - modelMs);
    const quorumMs = isLast ? Math.min(this.#quorumMs, leftMs) : 0;
    this.#meter.took({
      sql,
      columns,
      outcome,
      isConflict: error?.extendedCode === 'SQLITE_BUSY_SNAPSHOT',
      elapsedMs,
      storageMs,
      lockMs,
      quorumMs: unwritableMs + quorumMs,
      clientMs: isLast ? Math.min(this.#clientMs, leftMs - quorumMs) : 0,
      modelMs,
      rowsRead,
      rowsReturned,
      rowsWritten,
      pagesRead,
      pagesFromFile,
      pagesFetched,
      redoBytes: isLast ? this.#redoBytes : 0,
    });
  }
}

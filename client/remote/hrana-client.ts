/**
 * The shell's SQL client. It uses one Hrana stream over a WebSocket and runs batches through a cursor, so
 * that results of any size are streamed.
 *
 * If the connection is lost (the compute node restarted, or the user interrupted), the next run reconnects
 * and the session state is gone, except as `keepsSettings` says. If a transaction was lost without the user
 * noticing, the next run throws TRANSACTION_LOST instead of running its statements outside the transaction.
 */

import type {
  OnEvent,
  SqlClient,
  SqlRunOptions,
  SqlStatement,
} from '../../compute-node/sql-client/sql-client.ts';
import type { BatchEvent, Column, SqlError, SqlValue } from '../../compute-node/engine/api.ts';
import { pragmaText, type Setting } from '../../compute-node/session/pragma-settings.ts';
import { settingsAfter } from '../../compute-node/session/rehearsal.ts';
import { messageAlone, TidemarkError } from '../../src/base/errors.ts';
import { chooseNode } from './choose-node.ts';
import {
  type HranaError,
  HranaResponseError,
  HranaSocket,
  type SocketOptions,
  toError,
} from './hrana-socket.ts';
import { fromHrana, type HranaValue, toHrana } from './hrana-values.ts';
import type { Target } from './target.ts';
import { mayHavePragma } from '../../compute-node/engine/sql/prefilters.ts';

/** The number of entries requested per fetch. The server may return fewer, because it also limits bytes. */
const FETCH_ENTRIES = 1_000;
const STREAM_ID = 1;

type CursorEntry =
  | { readonly type: 'step_begin'; readonly step: number; readonly cols: readonly HranaColumn[] }
  | { readonly type: 'row'; readonly row: readonly HranaValue[] }
  | ({ readonly type: 'step_end' } & StepCounts)
  | { readonly type: 'step_error'; readonly step: number; readonly error: HranaError }
  | { readonly type: 'error'; readonly error: HranaError };

interface StepCounts {
  readonly affected_row_count: number;
  readonly last_insert_rowid?: string | null;
  readonly rows_read?: number;
  readonly rows_written?: number;
  readonly query_duration_ms?: number;
}

interface StepResult extends StepCounts {
  readonly cols: readonly HranaColumn[];
  readonly rows: readonly (readonly HranaValue[])[];
}

interface BatchResults {
  readonly step_results: readonly (StepResult | null)[];
  readonly step_errors: readonly (HranaError | null)[];
}

interface HranaColumn {
  readonly name?: string | null;
  readonly decltype?: string | null;
}

interface ClientOptions extends SocketOptions {
  /** A new connection gets the settings that decide about rows (pragma-settings.ts), as the previous one had them. */
  readonly keepsSettings?: boolean;
}

export class HranaSqlClient implements SqlClient {
  readonly #options: ClientOptions;
  readonly #settings = new Map<Setting, boolean>();
  #target: Target;
  #socket: HranaSocket | null = null;
  #nextCursorId = 1;
  #autocommit = true;
  #isRunning = false;
  #stopRequested = false;
  #mustEnd = false;

  private constructor(target: Target, options: ClientOptions) {
    this.#target = target;
    this.#options = options;
  }

  /** Connects immediately, so that a wrong URL or volume is reported at once. */
  static async open(target: Target, options: ClientOptions = {}): Promise<HranaSqlClient> {
    const client = new HranaSqlClient(target, options);
    await client.#connected();
    return client;
  }

  get isAutocommit(): boolean {
    return this.#autocommit;
  }

  async run(
    statements: readonly SqlStatement[],
    onEvent: OnEvent,
    options: SqlRunOptions = {},
  ): Promise<void> {
    this.#stopRequested = false;
    this.#mustEnd = options.mustEnd === true;
    const socket = await this.#connected();
    this.#isRunning = true;
    const wasAutocommit = this.#autocommit;
    const maySet = this.#options.keepsSettings === true && statements.some(({ sql }) => mayHavePragma(sql));
    const succeeded: string[] = [];
    const noting: OnEvent = (event) => {
      if (maySet && event.kind === 'step-end') succeeded.push(statements[event.step]?.sql ?? '');
      return onEvent(event);
    };
    try {
      if (options.isSmall) await this.#runWhole(socket, statements, noting);
      else await this.#runOn(socket, statements, noting);
    } catch (error) {
      // Any error other than a statement's own leaves the stream in an unknown state, so the next run opens a
      // new one.
      socket.close();
      this.#autocommit = true;
      throw error;
    } finally {
      this.#isRunning = false;
      for (const setting of settingsAfter(succeeded, wasAutocommit)) this.#settings.set(...setting);
    }
  }

  interrupt(): boolean {
    if (this.#isRunning && this.#mustEnd) return false;
    this.#stopRequested = true;
    if (this.#socket === null || !this.#isRunning) return false;
    const wasInTransaction = !this.#autocommit;
    this.#socket.abort(new TidemarkError('INTERRUPTED', 'interrupted'));
    this.#autocommit = true;
    return wasInTransaction;
  }

  close(): void {
    this.#socket?.close();
    this.#socket = null;
  }

  async #connected(): Promise<HranaSocket> {
    if (this.#socket?.isOpen) return this.#socket;
    if (!this.#autocommit) {
      this.#autocommit = true;
      throw new TidemarkError(
        'TRANSACTION_LOST',
        `the open transaction was lost when the connection to ${this.#target.httpOrigin} closed`,
        {
          nextStep:
            'The transaction was rolled back, and this statement did not run. Retry the whole transaction.',
        },
      );
    }
    this.#target = await chooseNode(this.#target, this.#options.signal);
    const socket = await HranaSocket.open(this.#target, this.#options);
    try {
      await unwrap(socket.request({ type: 'open_stream', stream_id: STREAM_ID }));
      const sql = [...this.#settings].map((setting) => pragmaText(...setting)).join('; ');
      if (sql !== '') await unwrap(socket.request({ type: 'sequence', stream_id: STREAM_ID, sql }));
    } catch (error) {
      socket.close();
      throw error;
    }
    this.#socket = socket;
    return socket;
  }

  async #runWhole(socket: HranaSocket, statements: readonly SqlStatement[], onEvent: OnEvent): Promise<void> {
    const response = socket.request({ type: 'batch', stream_id: STREAM_ID, batch: batchOf(statements) });
    await this.#finish(socket, response);
    const reader = new EntryReader(onEvent);
    await reader.read(entriesOf((await unwrap(response)).result as BatchResults));
    await reader.finish(statements.length);
  }

  async #runOn(socket: HranaSocket, statements: readonly SqlStatement[], onEvent: OnEvent): Promise<void> {
    const cursorId = this.#nextCursorId++;
    const fetch = { type: 'fetch_cursor', cursor_id: cursorId, max_count: FETCH_ENTRIES };
    const opened = socket.request({
      type: 'open_cursor',
      stream_id: STREAM_ID,
      cursor_id: cursorId,
      batch: batchOf(statements),
    });
    let fetched = socket.request(fetch);
    // `fetched` is awaited after `opened` and must not become an unhandled rejection before then.
    fetched.catch(() => undefined);
    const reader = new EntryReader(onEvent);
    try {
      await unwrap(opened);
      for (;;) {
        const { entries, done } = (await unwrap(fetched)) as {
          entries: readonly CursorEntry[];
          done: boolean;
        };
        if (!done) {
          fetched = socket.request(fetch);
          fetched.catch(() => undefined);
        }
        await reader.read(entries);
        if (this.#stopRequested) throw new TidemarkError('INTERRUPTED', 'interrupted');
        if (done) break;
      }
    } finally {
      if (socket.isOpen)
        await this.#finish(socket, socket.request({ type: 'close_cursor', cursor_id: cursorId }));
    }
    await reader.finish(statements.length);
  }

  /** Learns whether a transaction is open after a run's `last` request. */
  async #finish(socket: HranaSocket, last: Promise<unknown>): Promise<void> {
    const requested = socket.request({ type: 'get_autocommit', stream_id: STREAM_ID });
    const [, reply] = await Promise.allSettled([last, requested]);
    if (reply.status === 'fulfilled') this.#autocommit = reply.value.is_autocommit !== false;
    // The stream itself is gone (expired, or its volume was closed): the next run opens another.
    else if (socket.isOpen) {
      this.#autocommit = true;
      socket.close();
    }
  }
}

function batchOf(statements: readonly SqlStatement[]): object {
  const steps = statements.map((statement, i) => ({
    condition: i === 0 ? null : { type: 'ok', step: i - 1 },
    stmt: { sql: statement.sql, args: (statement.args ?? []).map(toHrana), want_rows: true },
  }));
  return { steps };
}

/** Returns the entries that a cursor would have had. */
function entriesOf({ step_results: results, step_errors: errors }: BatchResults): readonly CursorEntry[] {
  return results.flatMap((result, step): CursorEntry[] => {
    const error = errors[step];
    if (error != null) return [{ type: 'step_error', step, error }];
    if (result === null) return [];
    const { cols, rows, ...counts } = result;
    const rowEntries = rows.map((row): CursorEntry => ({ type: 'row', row }));
    return [{ type: 'step_begin', step, cols }, ...rowEntries, { type: 'step_end', ...counts }];
  });
}

/** Converts a cursor's entries into batch events (`BatchEvent`). */
class EntryReader {
  readonly #onEvent: OnEvent;
  #step = -1;

  constructor(onEvent: OnEvent) {
    this.#onEvent = onEvent;
  }

  async read(entries: readonly CursorEntry[]): Promise<void> {
    let rows: SqlValue[][] = [];
    for (const entry of entries) {
      if (entry.type === 'row') {
        rows.push(entry.row.map(fromHrana));
        continue;
      }
      if (rows.length > 0) await this.#onEvent({ kind: 'rows', rows });
      rows = [];
      await this.#onEvent(this.#event(entry));
    }
    if (rows.length > 0) await this.#onEvent({ kind: 'rows', rows });
  }

  /** Reports the steps after a failed one as skipped, because the cursor has no entries for them. */
  async finish(stepCount: number): Promise<void> {
    for (let step = this.#step + 1; step < stepCount; step++)
      await this.#onEvent({ kind: 'step-skipped', step });
  }

  #event(entry: Exclude<CursorEntry, { type: 'row' }>): BatchEvent {
    switch (entry.type) {
      case 'step_begin':
        this.#step = entry.step;
        return { kind: 'step-begin', step: entry.step, columns: entry.cols.map(toColumn) };
      case 'step_end':
        return {
          kind: 'step-end',
          step: this.#step,
          affectedRows: entry.affected_row_count,
          lastInsertRowid: BigInt(entry.last_insert_rowid ?? 0),
          rowsRead: entry.rows_read ?? 0,
          rowsWritten: entry.rows_written ?? 0,
          durationMs: entry.query_duration_ms ?? 0,
        };
      case 'step_error':
        this.#step = entry.step;
        return { kind: 'step-error', step: entry.step, error: toSqlError(entry.error) };
      case 'error':
        throw toError(entry.error, 'INTERNAL');
    }
  }
}

function toColumn(column: HranaColumn): Column {
  return { name: column.name ?? '', declaredType: column.decltype ?? null };
}

function toSqlError(error: HranaError): SqlError {
  const offset = error.offset ?? null;
  const output = messageAlone(error.message, error.nextStep);
  return {
    code: error.code ?? 'SQLITE_ERROR',
    extendedCode: error.extended_code ?? null,
    message: offset === null ? output : output.replace(` (at offset ${offset})`, ''),
    offset,
    nextStep: error.nextStep,
  };
}

async function unwrap(response: Promise<Record<string, unknown>>): Promise<Record<string, unknown>> {
  try {
    return await response;
  } catch (error) {
    throw error instanceof HranaResponseError ? toError(error.error, 'INTERNAL') : error;
  }
}

/**
 * Encodes the engine's events as the JSON of Hrana's results. Fields that Hrana does not define (statistics,
 * commit LSNs, offsets) come last, and clients ignore them.
 */
import type { BatchEvent, SqlValue, StatementDescription, StepEnd } from '../../engine/api.ts';
import { type ErrorReport, messageWithNextStep, reportSqlError } from '../../session/errors.ts';
import { encodeColumns, encodeRow } from '../../engine/json-values.ts';
import { type Text, text, textOfRows } from './long-text.ts';

function encodeStepEnd(end: StepEnd): string {
  return (
    `"affected_row_count":${end.affectedRows},"last_insert_rowid":"${end.lastInsertRowid}",` +
    `"rows_read":${end.rowsRead},"rows_written":${end.rowsWritten},"query_duration_ms":${end.durationMs},` +
    `"commit_lsn":${end.commitLsn ?? null}`
  );
}

export function encodeStmtResult(columns: string, rows: Text, end: StepEnd): Text {
  return text`{"cols":${columns},"rows":[${rows}],${encodeStepEnd(end)}}`;
}

/** The error object of every response. */
export interface HranaErrorBody {
  readonly message: string;
  readonly code: string;
  readonly extended_code?: string;
  readonly offset?: number;
  readonly nextStep?: string;
}

export function errorBody(error: ErrorReport): HranaErrorBody {
  const { code, extendedCode, offset, nextStep } = error;
  return {
    message: messageWithNextStep(error),
    code,
    ...(extendedCode === null ? {} : { extended_code: extendedCode }),
    ...(offset === null ? {} : { offset }),
    ...(nextStep === null ? {} : { nextStep }),
  };
}

export function encodeError(error: ErrorReport): string {
  return JSON.stringify(errorBody(error));
}

/**
 * The body of a request that has failed as a whole. libSQL's server puts the text into `error`. Go's client shows
 * nothing else, and DBeaver's driver takes a response without that field for a success, whatever its status.
 */
export function encodeRefusal(error: ErrorReport): string {
  const body = errorBody(error);
  return JSON.stringify({ ...body, error: body.message });
}

export function encodeDescription(description: StatementDescription): string {
  const params = description.parameters.map(({ name }) => `{"name":${JSON.stringify(name)}}`).join(',');
  return (
    `{"params":[${params}],"cols":${encodeColumns(description.columns)},` +
    `"is_explain":${description.isExplain},"is_readonly":${description.isReadonly}}`
  );
}

/** Calls `emit` for each Hrana 3 cursor entry of one event. Rows that are already lines of JSON count as one. */
export function encodeCursorEntries(event: BatchEvent, emit: (entry: Text) => void): void {
  switch (event.kind) {
    case 'step-begin':
      emit(`{"type":"step_begin","step":${event.step},"cols":${event.json ?? encodeColumns(event.columns)}}`);
      break;
    case 'rows':
      if (event.json === undefined) encodeRowEntries(event.rows, emit);
      else emit(textOfRows(event.json));
      break;
    case 'step-end':
      emit(`{"type":"step_end",${encodeStepEnd(event)}}`);
      break;
    case 'step-error':
      emit(`{"type":"step_error","step":${event.step},"error":${encodeError(reportSqlError(event.error))}}`);
      break;
    case 'step-skipped':
      break;
  }
}

/**
 * Emits the entries as slices of one flat string. Built separately, each would remain a rope of concatenated
 * pieces, several times as large, until it is fetched.
 */
function encodeRowEntries(rows: readonly (readonly SqlValue[])[], emit: (entry: string) => void): void {
  let all = '';
  const ends = rows.map((row) => {
    all += `{"type":"row","row":${encodeRow(row)}}`;
    return all.length;
  });
  let start = 0;
  for (const end of ends) {
    emit(all.slice(start, end));
    start = end;
  }
}

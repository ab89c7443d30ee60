/**
 * `.import`: rows of a file into a table, which is created, with columns that hold the values unchanged, when
 * it is missing.
 *
 * The whole file is read and checked before anything is written. Its rows then appear at once, or not at all.
 * What is too large for one transaction goes in by parts, of which each is recorded: an import that was
 * stopped can be gone on with, and never loads a row twice. Inside an open transaction everything belongs to
 * that one.
 */
import { resolve } from 'node:path';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { SqlClient } from '../../../compute-node/dump/sql-client.ts';
import { fileSize } from '../../text/text-file.ts';
import { layoutNotes, layoutOf } from './layout.ts';
import { Loader } from './loader.ts';
import type { ImportOptions } from './options.ts';
import { planImport } from './plan.ts';
import { ImportQuestion } from './question.ts';
import { readRows } from './records.ts';
import { tableColumns } from '../../../compute-node/dump/tables.ts';
import { type Survey, surveyFile } from './survey.ts';
import { ImportRecord, type Unfinished } from './unfinished.ts';

export interface ImportRequest {
  readonly path: string;
  readonly table: string;
  readonly options: ImportOptions;
  /** Of the shell: looked for before others. */
  readonly separator: string | null;
  /** A person can answer questions that a script only gets a warning about. */
  readonly canAsk: boolean;
  readonly signal: AbortSignal;
  readonly onProgress: (phase: 'check' | 'load', done: number, total: number) => void;
}

export interface ImportResult {
  readonly rowCount: number;
  readonly isNewTable: boolean;
  /** What the user may want to know of how the file was taken. */
  readonly notes: readonly string[];
}

export async function importRows(client: SqlClient, request: ImportRequest): Promise<ImportResult> {
  try {
    return await importFile(client, request);
  } catch (cause) {
    // Before its first row was on its way.
    if (!isTidemarkError(cause, 'INTERRUPTED') || cause.nextStep !== undefined) throw cause;
    const nextStep = `Nothing of ${request.path} is in ${request.table}.`;
    throw new TidemarkError('INTERRUPTED', cause.message, { cause, nextStep });
  }
}

async function importFile(client: SqlClient, request: ImportRequest): Promise<ImportResult> {
  const { path, table, options, signal } = request;
  const sizeBytes = await fileSize(path);
  const existing = await tableColumns(client, table);
  const target = { name: table, columns: existing.map(({ name }) => name) };
  const layout = await layoutOf({ path, options, separator: request.separator, target });
  const onProgress = (done: number): void => {
    if (signal.aborted) {
      throw new TidemarkError('INTERRUPTED', 'interrupted', {
        nextStep: `Nothing of ${path} is in ${table}.`,
      });
    }
    request.onProgress('check', done, sizeBytes);
  };
  const survey = await surveyFile({ path, layout, options, onProgress });
  const plan = planImport({ path, table, existing, layout, survey, options, canAsk: request.canAsk });
  const record = new ImportRecord(table, resolve(path));
  const recorded = await record.find(client);
  // A table that was dropped meanwhile holds nothing of it.
  const unfinished = existing.length === 0 ? null : recorded;
  checkAgain(unfinished, request);
  const resumed = options.again === 'resume' ? unfinished : null;
  const hasRecord = recorded !== null;
  const loader = new Loader({ client, path, table, options, plan, record, hasRecord, resumed });
  let skipNames = layout.kind === 'table' && layout.hasNames;
  try {
    await loader.begin();
    for await (const { rows } of readRows(path, layout, options.encoding)) {
      signal.throwIfAborted();
      for (const row of rows) {
        if (skipNames) skipNames = false;
        else await loader.add(row);
      }
      request.onProgress('load', loader.rowCount, survey.rowCount);
    }
    if (loader.rowCount !== survey.rowCount) throw changed(path);
    await loader.finish();
  } catch (error) {
    throw await loader.fail(error);
  }
  return {
    rowCount: survey.rowCount - (resumed?.rowCount ?? 0),
    isNewTable: existing.length === 0,
    notes: [...layoutNotes(layout), ...plan.notes, ...survey.notes, ...emptyRowsNote(survey)],
  };
}

/** Some of its rows may be in already: whoever imports says what to do about them. */
function checkAgain(unfinished: Unfinished | null, { path, table, options }: ImportRequest): void {
  if (unfinished === null && options.again === 'resume') {
    throw new TidemarkError('BAD_REQUEST', `no import of ${path} into ${table} was stopped on its way`, {
      nextStep: 'Without --resume all of its rows are loaded.',
    });
  }
  if (unfinished === null || options.again !== null) return;
  throw new ImportQuestion(
    `the first ${unfinished.rowCount} rows of ${path} are in ${table}: an import was stopped on its way`,
    [
      { label: 'go on behind them', options: { again: 'resume' } },
      { label: 'load all rows, those once more', options: { again: 'restart' } },
    ],
  );
}

function changed(path: string): TidemarkError {
  return new TidemarkError('BAD_REQUEST', `${path} was changed while it was read`, {
    nextStep: 'Import it again when it is complete.',
  });
}

function emptyRowsNote({ emptyAtEnd, rowCount }: Survey): string[] {
  if (emptyAtEnd === 0 || emptyAtEnd === rowCount) return [];
  return [emptyAtEnd === 1 ? 'the last row holds no value' : `the last ${emptyAtEnd} rows hold no values`];
}

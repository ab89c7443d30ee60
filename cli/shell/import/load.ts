/**
 * Implements `.import`, which loads the rows of a file into a table. A missing table is created with column
 * types that preserve the values.
 *
 * The whole file is validated before anything is written, and its rows are then committed atomically. A file
 * that is too large for one transaction is committed in parts, each of which records its progress, so that an
 * interrupted import can resume without loading a row twice. Inside an open transaction, all rows belong to
 * that transaction.
 */
import { createHash, type Hash } from 'node:crypto';
import { resolve } from 'node:path';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { SqlClient } from '../../../compute-node/features/dump/sql-client.ts';
import { fileSize, textOfFile } from '../../../client/text/text-file.ts';
import type { ReadText } from '../../../client/text/text-reader.ts';
import { layoutNotes, layoutOf } from './layout.ts';
import { Loader } from './loader.ts';
import type { ImportOptions } from './options.ts';
import { planImport } from './plan.ts';
import { ImportQuestion } from './question.ts';
import { readRows } from './records.ts';
import { tableColumns } from '../../../compute-node/features/dump/tables.ts';
import { type Survey, surveyFile } from './survey.ts';
import { ImportRecord, type Unfinished } from './unfinished.ts';

interface ImportRequest {
  readonly path: string;
  readonly table: string;
  readonly options: ImportOptions;
  /** The shell's separator setting, which is tried before the others. */
  readonly separator: string | null;
  /** True if a user can answer questions. A script gets only a warning for some of them. */
  readonly canAsk: boolean;
  readonly signal: AbortSignal;
  readonly onProgress: (phase: 'check' | 'load', done: number, total: number) => void;
}

export interface ImportResult {
  readonly rowCount: number;
  readonly isNewTable: boolean;
  /** Notes for the user on how the file was interpreted. */
  readonly notes: readonly string[];
}

export async function importRows(client: SqlClient, request: ImportRequest): Promise<ImportResult> {
  try {
    return await importFile(client, request);
  } catch (cause) {
    // An interrupt without a next step happened before the first row was sent.
    if (!isTidemarkError(cause, 'INTERRUPTED') || cause.nextStep !== undefined) throw cause;
    const nextStep = `No rows of ${request.path} were imported into ${request.table}.`;
    throw new TidemarkError('INTERRUPTED', cause.message, { cause, nextStep });
  }
}

async function importFile(client: SqlClient, request: ImportRequest): Promise<ImportResult> {
  const { path, table, options, signal } = request;
  const sizeBytes = await fileSize(path);
  const existing = await tableColumns(client, table);
  const target = { name: table, columns: existing.map(({ name }) => name) };
  const read = textOfFile(path);
  const layout = await layoutOf({ path, read, options, separator: request.separator, target });
  const onProgress = (done: number): void => {
    if (signal.aborted) {
      throw new TidemarkError('INTERRUPTED', 'interrupted', {
        nextStep: `No rows of ${path} were imported into ${table}.`,
      });
    }
    request.onProgress('check', done, sizeBytes);
  };
  const surveyed = createHash('sha256');
  const survey = await surveyFile({ path, read: hashed(read, surveyed), layout, options, onProgress });
  const plan = planImport({ path, table, existing, layout, survey, options, canAsk: request.canAsk });
  const record = new ImportRecord(table, resolve(path));
  const recorded = await record.find(client);
  // If the table has been dropped since, no rows of the earlier import remain.
  const unfinished = existing.length === 0 ? null : recorded;
  checkAgain(unfinished, request);
  const resumed = options.again === 'resume' ? unfinished : null;
  const hasRecord = recorded !== null;
  const loader = new Loader({ client, path, table, options, plan, record, hasRecord, resumed });
  let skipNames = layout.kind === 'table' && layout.hasNames;
  const digest = createHash('sha256');
  try {
    await loader.begin();
    for await (const { rows } of readRows(hashed(read, digest), layout, options.encoding)) {
      signal.throwIfAborted();
      for (const row of rows) {
        if (skipNames) skipNames = false;
        else await loader.add(row);
      }
      request.onProgress('load', loader.rowCount, survey.rowCount);
    }
    if (digest.digest('hex') !== surveyed.digest('hex')) throw changed(path);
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

/**
 * Requires `--resume` or `--restart` if an earlier import is unfinished, and rejects `--resume` otherwise.
 */
function checkAgain(unfinished: Unfinished | null, { path, table, options }: ImportRequest): void {
  if (unfinished === null && options.again === 'resume') {
    throw new TidemarkError(
      'BAD_REQUEST',
      `there is no interrupted import of ${path} into ${table} to resume`,
      {
        nextStep: 'Omit --resume to load all rows.',
      },
    );
  }
  if (unfinished === null || options.again !== null) return;
  throw new ImportQuestion(
    `an interrupted import already loaded the first ${unfinished.rowCount} rows of ${path} into ${table}`,
    [
      { label: 'continue after those rows', options: { again: 'resume' } },
      { label: 'load all rows, including those again', options: { again: 'restart' } },
    ],
  );
}

/** Adds all text that is read to `hash`, so that the two passes over a file can be compared. */
function hashed(read: ReadText, hash: Hash): ReadText {
  return async function* (encoding) {
    for await (const piece of read(encoding)) {
      hash.update(piece.text);
      yield piece;
    }
  };
}

function changed(path: string): TidemarkError {
  return new TidemarkError('BAD_REQUEST', `${path} was modified while it was being read`, {
    nextStep: 'Import the file again when it is complete.',
  });
}

function emptyRowsNote({ emptyAtEnd, rowCount }: Survey): string[] {
  if (emptyAtEnd === 0 || emptyAtEnd === rowCount) return [];
  return [emptyAtEnd === 1 ? 'the last row is empty' : `the last ${emptyAtEnd} rows are empty`];
}

/**
 * Implements `.import`, which loads the rows of a file into a table. A missing table is created with column
 * types that preserve the values.
 *
 * The whole file is validated before anything is written, and its rows are then committed atomically. A file
 * that is too large for one transaction is committed in parts, each of which records its progress, so that an
 * interrupted import can resume without loading a row twice. Inside an open transaction, all rows belong to
 * that transaction.
 */
import { createHash } from 'node:crypto';
import { resolve } from 'node:path';
import { badRequest, isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import type { SqlClient } from '../../../../compute-node/sql-client/sql-client.ts';
import { fileSize, textOfFile } from '../../../../client/text/text-file.ts';
import type { ReadText } from '../../../../client/text/text-reader.ts';
import { layoutNotes, layoutOf } from './layout.ts';
import { Loader } from './loader.ts';
import type { ImportWords } from './options.ts';
import { planImport } from './plan.ts';
import { ImportQuestion } from './question.ts';
import { readRows } from './records.ts';
import { generatedColumns, tableColumns } from '../../../../compute-node/sql-client/tables.ts';
import { surveyFile } from './survey.ts';
import { ImportRecord, type Unfinished } from './unfinished.ts';

interface ImportRequest extends ImportWords {
  /** The shell's separator setting, which is tried before the others. */
  readonly separator: string | null;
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
  const generated = await generatedColumns(client, table);
  const target = { name: table, columns: existing.map(({ name }) => name), generated };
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
  const digests = new Set<string>();
  const survey = await surveyFile({ path, read: hashed(read, digests), layout, options, onProgress });
  const plan = planImport({ path, table, existing, generated, layout, survey, options });
  const record = new ImportRecord(table, resolve(path));
  const recorded = await record.find(client);
  // If the table has been dropped since, no rows of the earlier import remain.
  const unfinished = existing.length === 0 ? null : recorded;
  checkAgain(unfinished, request);
  const resumed = options.again === 'resume' ? unfinished : null;
  const hasRecord = recorded !== null;
  const loader = new Loader({ client, path, table, options, plan, record, hasRecord, resumed });
  let index = 0;
  try {
    await loader.begin();
    for await (const { rows } of readRows(hashed(read, digests), layout, options.encoding)) {
      signal.throwIfAborted();
      for (const row of rows) if (!survey.skipped.has(index++)) await loader.add(row);
      request.onProgress('load', loader.rowCount, survey.rowCount);
    }
    if (digests.size > 1) throw changed(path);
    await loader.finish();
  } catch (error) {
    throw await loader.fail(error);
  }
  return {
    rowCount: survey.rowCount - (resumed?.rowCount ?? 0),
    isNewTable: existing.length === 0,
    notes: [...layoutNotes(layout), ...survey.notes],
  };
}

/**
 * Requires `--resume` or `--restart` if an earlier import is unfinished, and rejects `--resume` otherwise.
 */
function checkAgain(unfinished: Unfinished | null, { path, table, options }: ImportRequest): void {
  if (unfinished === null && options.again === 'resume') {
    throw badRequest(`there is no interrupted import of ${path} into ${table} to resume`, {
      nextStep: 'Omit --resume to load all rows.',
    });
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

/** Adds the digest of each pass over a file to `digests`, so that the passes can be compared. */
function hashed(read: ReadText, digests: Set<string>): ReadText {
  return async function* (encoding) {
    const hash = createHash('sha256');
    for await (const piece of read(encoding)) {
      hash.update(piece.text);
      yield piece;
    }
    digests.add(hash.digest('hex'));
  };
}

function changed(path: string): TidemarkError {
  return badRequest(`${path} was modified while it was being read`, {
    nextStep: 'Import the file again when it is complete.',
  });
}

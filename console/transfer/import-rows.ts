/**
 * Imports a CSV or JSON file with the code of the shell's `.import`, so both give the same table. Unlike the
 * shell, the console never commits a file in parts.
 */
import { layoutNotes, layoutOf } from '../../cli/features/import/text/layout.ts';
import type { ImportOptions } from '../../cli/features/import/text/options.ts';
import { planImport, valuesOf } from '../../cli/features/import/text/plan.ts';
import { readRows } from '../../cli/features/import/text/records.ts';
import { RowError, Stage } from '../../cli/features/import/text/stage.ts';
import { surveyFile } from '../../cli/features/import/text/survey.ts';
import { decodePieces, type ReadText } from '../../client/text/text-reader.ts';
import { generatedColumns, tableColumns } from '../../compute-node/sql-client/tables.ts';
import { ApiError } from '../api/request.ts';
import { ImportSession } from './import-session.ts';

const CHUNK_BYTES = 256 * 1024;

export const DETECTED: ImportOptions = {
  format: null,
  separator: null,
  header: null,
  skip: 0,
  skipUnknown: false,
  skipRows: [],
  keepRows: [],
  encoding: null,
  decimal: null,
  numbers: null,
  text: [],
  nulls: [],
  blobs: null,
  apostrophes: null,
  again: null,
};

export interface Progress {
  readonly phase: 'Checking' | 'Uploading' | 'Writing';
  /** From 0 to 1, or null if it is not known. */
  readonly share: number | null;
}

interface RowImport {
  readonly file: File;
  readonly volume: string;
  readonly table: string;
  readonly options: ImportOptions;
  /** Cancels the import, unless its transaction has been sent. */
  readonly signal: AbortSignal;
  readonly onProgress: (progress: Progress) => void;
}

interface ImportedRows {
  readonly rowCount: number;
  readonly commitLsn: number | null;
  readonly notes: readonly string[];
}

/** Throws ImportQuestion if the user must decide how to read the file. */
export async function importRows({
  file,
  volume,
  table,
  options,
  signal,
  onProgress,
}: RowImport): Promise<ImportedRows> {
  const path = file.name;
  const read: ReadText = (encoding) =>
    decodePieces(chunksOf(file, signal), { name: path, encoding, takesEncoding: true });
  // The stream is closed during the check, which may take longer than an idle stream is kept.
  const session = new ImportSession(volume);
  const existing = await tableColumns(session, table);
  const generated = await generatedColumns(session, table).finally(() => session.close());
  const target = { name: table, columns: existing.map(({ name }) => name), generated };
  const layout = await layoutOf({ path, read, options, separator: null, target });
  const survey = await surveyFile({
    path,
    read,
    layout,
    options,
    onProgress: (done) => onProgress({ phase: 'Checking', share: done / file.size }),
  });
  const plan = planImport({ path, table, existing, generated, layout, survey, options });
  try {
    const stage = await Stage.open(
      session,
      table,
      plan.columns.map(({ name }) => name),
    );
    let index = 0;
    let rowCount = 0;
    for await (const { rows } of readRows(read, layout, options.encoding)) {
      for (const row of rows) {
        if (survey.skipped.has(index++)) continue;
        await stage.add(row.line, valuesOf(row, plan.columns));
        rowCount++;
      }
      onProgress({ phase: 'Uploading', share: rowCount / Math.max(1, survey.rowCount) });
    }
    signal.throwIfAborted();
    onProgress({ phase: 'Writing', share: null });
    await stage.move(1, rowCount, plan.create === null ? [] : [{ sql: plan.create }], []);
    return {
      rowCount,
      commitLsn: session.commitLsn,
      notes: [...layoutNotes(layout), ...survey.notes],
    };
  } catch (error) {
    throw error instanceof RowError ? explained(error) : error;
  } finally {
    session.close();
  }
}

async function* chunksOf(file: File, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < file.size; at += CHUNK_BYTES) {
    signal.throwIfAborted();
    yield new Uint8Array(await file.slice(at, at + CHUNK_BYTES).arrayBuffer());
  }
}

const NEXT_STEPS: Readonly<Record<string, string>> = {
  OUTCOME_UNKNOWN:
    'the table gets either all rows of the file or none, perhaps only later: import the file again only if a unique key rejects duplicates, or into a new table',
  SQLITE_FULL:
    'nothing was imported. For a file that exceeds one transaction, use .import in the tidemark shell',
};

function explained({ error: { code, message }, line }: RowError): ApiError {
  return new ApiError(0, {
    code,
    message: line === null ? message : `line ${line} could not be inserted: ${message}`,
    nextStep: NEXT_STEPS[code] ?? 'nothing was imported',
  });
}

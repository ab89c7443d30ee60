/** Saves rows as a file. The download starts only after the last row has arrived. */
import { type ExportFormat, writerOf } from '../../cli/features/import/text/export-format.ts';
import { readRows, type Statement } from '../api/sql.ts';
import { fromHrana } from '../api/value.ts';
import type { Row } from './formats.ts';

export interface ExportSource {
  /** The file name without its extension. */
  readonly name: string;
  readonly columns: readonly string[];
  readonly rows: (signal: AbortSignal) => AsyncIterable<Row> | Iterable<Row>;
}

/** Text is moved into a Blob in chunks of this size, because a string's length is limited. */
const CHUNK_CHARS = 1_000_000;
const URL_KEPT_MS = 60_000;

/** Yields all rows of a statement. Throws if the response ends before the statement does. */
export async function* streamRows(
  place: string,
  statement: Statement,
  signal: AbortSignal,
): AsyncGenerator<Row> {
  let isComplete = false;
  for await (const entry of readRows(place, statement, signal)) {
    if (entry.type === 'row') yield entry.row;
    else if (entry.type === 'step_end') isComplete = true;
  }
  if (!isComplete) throw new Error('the connection ended before the last row');
}

/** Returns the number of rows saved. */
export async function exportRows(
  source: ExportSource,
  format: ExportFormat,
  signal: AbortSignal,
  onProgress: (rowCount: number) => void,
): Promise<number> {
  const writer = writerOf(format, source.columns);
  const chunks: Blob[] = [];
  let pending = writer.head;
  let count = 0;
  for await (const row of source.rows(signal)) {
    pending += writer.row(row.map(fromHrana), count++);
    if (pending.length < CHUNK_CHARS) continue;
    chunks.push(new Blob([pending]));
    pending = '';
    onProgress(count);
  }
  signal.throwIfAborted();
  const [extension, type] = format === 'json' ? ['json', 'application/json'] : ['csv', 'text/csv'];
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([...chunks, pending + writer.tail], { type }));
  link.download = `${source.name}.${extension}`;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), URL_KEPT_MS);
  return count;
}

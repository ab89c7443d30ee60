/**
 * Rows with the bytes of their text. SQLite keeps whatever it is given as text, and what is not UTF-8 cannot
 * travel as a string: text is asked for as a blob here, with a word beside it that tells which blobs were
 * text.
 */
import { isUtf8 } from 'node:buffer';
import type { SqlValue } from '../engine/api.ts';
import { queryEach, type DumpSource } from './sql-client.ts';

/** Text that is not UTF-8, by its bytes. */
export class TextBytes {
  readonly bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

export type ExactValue = SqlValue | TextBytes;

/** SQLite takes no expression that is deeper than 1,000. */
const MAX_MARKED_TOGETHER = 500;

/** `columns`: as SQL names them. `from`: what stands behind FROM. */
export async function eachExactRow(
  client: DumpSource,
  columns: readonly string[],
  from: string,
  onRows: (rows: readonly (readonly ExactValue[])[]) => void | Promise<void>,
): Promise<void> {
  const marks: string[] = [];
  for (let i = 0; i < columns.length; i += MAX_MARKED_TOGETHER) {
    const together = columns.slice(i, i + MAX_MARKED_TOGETHER);
    marks.push(`${together.map((name) => `(typeof(${name})='text')`).join('||')}||''`);
  }
  const values = columns.map(
    (name) => `CASE typeof(${name}) WHEN 'text' THEN CAST(${name} AS BLOB) ELSE ${name} END`,
  );
  await queryEach(client, `SELECT ${[...marks, ...values].join(',')} FROM ${from}`, [], (rows) =>
    onRows(
      rows.map((row) => {
        const isText = row.slice(0, marks.length).join('');
        return row
          .slice(marks.length)
          .map((value, i) => (isText[i] === '1' ? textOf(value as Uint8Array) : value));
      }),
    ),
  );
}

function textOf(bytes: Uint8Array): string | TextBytes {
  return isUtf8(bytes)
    ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8')
    : new TextBytes(bytes);
}

/**
 * Reads rows with their text preserved byte for byte. SQLite stores any bytes as text, but invalid UTF-8
 * cannot be sent as a string. The query therefore selects text as blobs, with a string of flags that marks
 * which blobs were text.
 */
import { isUtf8 } from 'node:buffer';
import { type ExactValue, TextBytes } from '../../sql-client/literals.ts';
import { queryEach, type DumpSource } from '../../sql-client/sql-client.ts';

/** The number of flags in one expression. SQLite limits an expression's depth to 1,000. */
const MAX_MARKED_TOGETHER = 500;

/** `columns` are column names, already quoted for SQL. `from` is the text that follows FROM. */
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

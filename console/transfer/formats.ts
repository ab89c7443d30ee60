/** Writes rows as text for the clipboard. */
import { type ExportFormat, writerOf } from '../../cli/features/import/text/export-format.ts';
import { fromHrana, type Value } from '../api/value.ts';
import { valueSql } from '../screens/data/literal.ts';

export type Row = readonly Value[];

export function formatRows(format: ExportFormat, names: readonly string[], rows: readonly Row[]): string {
  const writer = writerOf(format, names);
  return writer.head + rows.map((row, i) => writer.row(row.map(fromHrana), i)).join('') + writer.tail;
}

/** Returns text unchanged, NULL as an empty string, and other values as SQL literals. */
export function plainText(value: Value): string {
  if (value.type === 'null') return '';
  return value.type === 'text' ? value.value : valueSql(value);
}

export function tabSeparated(rows: readonly Row[]): string {
  const field = (value: Value): string => {
    const text = plainText(value);
    return /[\t\r\n]|^"/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
  };
  return rows.map((row) => row.map(field).join('\t')).join('\n');
}

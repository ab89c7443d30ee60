/** Copies the current cell or the selected rows of a grid. */
import { copyText } from '../design/clipboard.ts';
import type { Selection } from '../grid/selection.ts';
import { notify, notifyFailure } from '../state/notices.ts';
import { formatRows, plainText, type Row, tabSeparated } from './formats.ts';

export interface CopySource {
  readonly columns: readonly string[];
  /** Returns the complete values of the given columns in the rows `first` to `last`, inclusive. */
  readonly read: (first: number, last: number, columns: readonly number[]) => Promise<readonly Row[]>;
}

export type CopyKind = 'cell' | 'rows' | 'json';

export function rowsText(count: number): string {
  return count === 1 ? '1 row' : `${count.toLocaleString('en')} rows`;
}

/** Reports the outcome in a notice. By default it copies the selected rows, or the cell if there are none. */
export async function copySelection(
  source: CopySource,
  { spot, rows: range }: Selection,
  kind: CopyKind = range === null ? 'cell' : 'rows',
): Promise<void> {
  const [first, last] = kind === 'cell' || range === null ? [spot.row, spot.row] : range;
  let text: string;
  try {
    const rows = await source.read(first, last, kind === 'cell' ? [spot.column] : [...source.columns.keys()]);
    if (kind === 'cell') text = plainText(rows[0]![0]!);
    else text = kind === 'json' ? formatRows('json', source.columns, rows) : tabSeparated(rows);
  } catch (error) {
    return notifyFailure(error);
  }
  const write = async (): Promise<void> => {
    await copyText(text);
    notify(`Copied ${kind === 'cell' ? 'the cell' : rowsText(last - first + 1)}`);
  };
  // Browsers allow copying only shortly after a key press or click, and the read may have taken longer.
  await write().catch(() =>
    notify('The browser needs another click to copy', [
      { label: 'Copy now', run: () => void write().catch(notifyFailure) },
    ]),
  );
}

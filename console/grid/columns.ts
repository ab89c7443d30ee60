/** Measures a grid's columns, and finds those that are in view. */
import { useLayoutEffect, useState } from 'preact/hooks';
import { bytesText, type Cell } from './cell.ts';

export interface GridColumn {
  readonly name: string;
  readonly type: string;
  readonly isPrimaryKey?: boolean;
  /** The table that the column's foreign key refers to. */
  readonly references?: string;
  readonly sorted?: 'up' | 'down' | null;
}

const PADDING_PX = 28;
/** The width reserved in a column header for the sort arrow. */
const ARROW_PX = 18;
const LINK_PX = 24;
const MIN_WIDTH_PX = 64;
const MAX_WIDTH_PX = 360;
const MEASURED_ROWS = 60;
const MEASURED_CHARACTERS = 60;
/** A wide table renders only the cells of this many columns before the first one in view, and twice as many after it. */
const SPARE_COLUMNS = 50;

export function keysText({ isPrimaryKey, references }: GridColumn): string {
  return [isPrimaryKey && 'PK', references !== undefined && 'FK'].filter(Boolean).join(' ');
}

export function sumOf(widths: readonly number[]): number {
  return widths.reduce((sum, one) => sum + one, 0);
}

/** Returns the first column whose cells are rendered, and the one after the last. */
export function useRenderedColumns(
  box: { readonly current: HTMLElement | null },
  widths: readonly number[],
): readonly [from: number, to: number] {
  const [block, setBlock] = useState(0);
  useLayoutEffect(() => {
    const element = box.current!;
    const look = (): void => {
      let [first, left] = [0, element.scrollLeft];
      while (first < widths.length && left >= widths[first]!) left -= widths[first++]!;
      setBlock(Math.floor(first / SPARE_COLUMNS));
    };
    element.addEventListener('scroll', look, { passive: true });
    look();
    return () => element.removeEventListener('scroll', look);
  }, [widths]);
  return [Math.max(0, block - 1) * SPARE_COLUMNS, (block + 2) * SPARE_COLUMNS];
}

export function widthsOf(
  columns: readonly GridColumn[],
  rows: readonly (readonly Cell[])[],
): readonly number[] {
  const ruler = document.createElement('canvas').getContext('2d')!;
  const family = getComputedStyle(document.body).fontFamily;
  return columns.map((title, column) => {
    ruler.font = `600 12px ${family}`;
    let widest = ruler.measureText(`${title.name} ${keysText(title)} ${title.type}`).width + ARROW_PX;
    ruler.font = `13px ${family}`;
    for (const cells of [...rows.slice(0, MEASURED_ROWS), ...rows.slice(-MEASURED_ROWS)])
      widest = Math.max(
        widest,
        ruler.measureText(shownText(cells[column])).width + (title.references === undefined ? 0 : LINK_PX),
      );
    return Math.round(Math.max(MIN_WIDTH_PX, Math.min(MAX_WIDTH_PX, widest + PADDING_PX)));
  });
}

function shownText(cell: Cell | undefined): string {
  if (cell === undefined) return '';
  if (cell.type === 'blob') return bytesText(cell.sizeBytes);
  return 'text' in cell ? cell.text.slice(0, MEASURED_CHARACTERS) : 'default';
}

/** Numeric columns and their headers are right-aligned. */
export function isOfNumbers(column: number, rows: readonly (readonly Cell[])[]): boolean {
  const first = rows
    .slice(0, MEASURED_ROWS)
    .map((cells) => cells[column])
    .find((cell) => cell?.type !== 'null' && cell?.type !== 'default');
  return first?.type === 'integer' || first?.type === 'float';
}

export function showColumn(box: HTMLElement | null, widths: readonly number[], column: number): void {
  if (box === null) return;
  const left = sumOf(widths.slice(0, column));
  const right = left + widths[column]!;
  if (left < box.scrollLeft) box.scrollLeft = left;
  else if (right > box.scrollLeft + box.clientWidth) box.scrollLeft = right - box.clientWidth;
}

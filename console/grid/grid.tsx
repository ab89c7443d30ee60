/**
 * Rows and columns, however many: only what is in sight is drawn. Arrows go from cell to cell, and the owner
 * says what other keys do.
 */
import type { ComponentChildren } from 'preact';
import { useEffect, useId, useMemo, useState } from 'preact/hooks';
import { Icon } from '../design/icon.tsx';
import { useWindowed } from '../state/windowed.ts';
import { bytesText, type Cell } from './cell.ts';
import { CellView } from './cell-view.tsx';
import './grid.css';

export interface GridColumn {
  readonly name: string;
  readonly type: string;
  readonly sorted?: 'up' | 'down' | null;
}

export interface Spot {
  readonly row: number;
  readonly column: number;
}

interface GridProps {
  readonly label: string;
  readonly columns: readonly GridColumn[];
  readonly rows: readonly (readonly Cell[])[];
  readonly classOfRow?: (row: number) => string;
  readonly isChanged?: (spot: Spot) => boolean;
  readonly onSort?: (column: number) => void;
  /** Enter, or a double click. */
  readonly onOpen?: (spot: Spot) => void;
  /** True: it was for the owner. */
  readonly onKey?: (event: KeyboardEvent, spot: Spot) => boolean;
  /** The last rows are nearly in sight. */
  readonly onNearEnd?: () => void;
  /** In the place of one cell. */
  readonly editor?: (Spot & { readonly view: ComponentChildren }) | null;
  /** Is told which cell is the current one. */
  readonly spot?: { current: Spot | null };
  readonly footer?: ComponentChildren;
}

const LINE_PX = 32;
const HEAD_PX = 34;
const NEAR_END_LINES = 40;
const PADDING_PX = 28;
/** In a title, for the arrow of a sort. */
const ARROW_PX = 18;
const MIN_WIDTH_PX = 64;
const MAX_WIDTH_PX = 360;
const MEASURED_ROWS = 60;
const MEASURED_CHARACTERS = 60;

export function Grid(props: GridProps) {
  const { label, columns, rows, onOpen, onKey, onSort, onNearEnd, editor = null } = props;
  const id = useId();
  const [chosen, setSpot] = useState<Spot>({ row: 0, column: 0 });
  // Rows may have gone since.
  const spot = { ...chosen, row: Math.max(0, Math.min(chosen.row, rows.length - 1)) };
  if (props.spot !== undefined) props.spot.current = spot;
  const { box, from, to, bringIntoView } = useWindowed<HTMLDivElement>(rows.length, LINE_PX, HEAD_PX);
  const widths = useMemo(
    () => widthsOf(columns, rows),
    [columns.map(({ name }) => name).join('\0'), rows[0], rows.length],
  );
  const width = widths.reduce((sum, one) => sum + one, 0);
  useEffect(() => {
    if (to >= rows.length - NEAR_END_LINES) onNearEnd?.();
  }, [to, rows.length]);

  // Whoever leaves the editor goes on from there.
  useEffect(() => {
    if (editor !== null) move(editor);
  }, [editor?.row, editor?.column]);

  const move = (next: Spot): void => {
    const row = Math.max(0, Math.min(rows.length - 1, next.row));
    const column = Math.max(0, Math.min(columns.length - 1, next.column));
    setSpot({ row, column });
    bringIntoView(row);
    showColumn(box.current, widths, column);
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    // Keys in an editor are the editor's.
    if (event.target !== event.currentTarget || rows.length === 0) return;
    if (onKey?.(event, spot)) {
      event.preventDefault();
      return;
    }
    const page = Math.floor((box.current?.clientHeight ?? 0) / LINE_PX) - 2;
    const next = spotAfter(event, spot, { page, lastRow: rows.length - 1, lastColumn: columns.length - 1 });
    if (next !== null) move(next);
    else if (event.key === 'Enter') onOpen?.(spot);
    else return;
    event.preventDefault();
  };

  return (
    <div
      ref={box}
      class="grid"
      role="grid"
      aria-label={label}
      aria-rowcount={rows.length + 1}
      aria-colcount={columns.length}
      aria-activedescendant={rows.length > 0 ? `${id}-${spot.row}-${spot.column}` : undefined}
      tabIndex={0}
      onKeyDown={onKeyDown}
    >
      <div class="grid-head" role="row" aria-rowindex={1} style={{ minWidth: `${width}px` }}>
        {columns.map(({ name, type, sorted = null }, column) => (
          <div
            key={column}
            role="columnheader"
            class={`grid-title ${isOfNumbers(column, rows) ? 'digits' : ''}`}
            style={{ width: `${widths[column]}px` }}
            aria-sort={sorted === null ? undefined : sorted === 'up' ? 'ascending' : 'descending'}
            title={type === '' ? name : `${name}: ${type}`}
          >
            {onSort === undefined ? (
              <span>{name}</span>
            ) : (
              <button type="button" onClick={() => onSort(column)}>
                <span>{name}</span>
                {sorted !== null && <Icon name={sorted === 'up' ? 'up' : 'fall'} />}
              </button>
            )}
          </div>
        ))}
      </div>
      <div style={{ height: `${from * LINE_PX}px` }} />
      {rows.slice(from, to).map((cells, i) => {
        const row = from + i;
        return (
          <div
            key={row}
            class={`grid-row ${props.classOfRow?.(row) ?? ''}`}
            role="row"
            aria-rowindex={row + 2}
            style={{ minWidth: `${width}px` }}
          >
            {cells.map((cell, column) => {
              const isHere = row === spot.row && column === spot.column;
              const isEdited = editor?.row === row && editor.column === column;
              return (
                <div
                  key={column}
                  id={`${id}-${row}-${column}`}
                  role="gridcell"
                  tabIndex={-1}
                  // Keys go to the grid, also after a click.
                  onFocus={(event) => event.target === event.currentTarget && box.current?.focus()}
                  class={classOf(cell, isHere, props.isChanged?.({ row, column }) ?? false)}
                  style={{ width: `${widths[column]}px` }}
                  onClick={(event) => {
                    setSpot({ row, column });
                    // Fingers have no double click: the second touch opens.
                    if (isHere && 'pointerType' in event && event.pointerType === 'touch')
                      onOpen?.({ row, column });
                  }}
                  onDblClick={() => onOpen?.({ row, column })}
                >
                  {isEdited ? editor.view : <CellView cell={cell} />}
                </div>
              );
            })}
          </div>
        );
      })}
      <div style={{ height: `${(rows.length - to) * LINE_PX}px` }} />
      {props.footer}
    </div>
  );
}

function classOf(cell: Cell, isHere: boolean, isChanged: boolean): string {
  const isNumber = cell.type === 'integer' || cell.type === 'float';
  return `grid-cell${isNumber ? ' digits' : ''}${isHere ? ' here' : ''}${isChanged ? ' changed' : ''}`;
}

/** Null: the key goes nowhere. */
function spotAfter(
  { key, ctrlKey, metaKey }: KeyboardEvent,
  { row, column }: Spot,
  {
    page,
    lastRow,
    lastColumn,
  }: { readonly page: number; readonly lastRow: number; readonly lastColumn: number },
): Spot | null {
  const isFar = ctrlKey || metaKey;
  switch (key) {
    case 'ArrowDown':
      return { row: isFar ? lastRow : row + 1, column };
    case 'ArrowUp':
      return { row: isFar ? 0 : row - 1, column };
    case 'ArrowRight':
      return { row, column: isFar ? lastColumn : column + 1 };
    case 'ArrowLeft':
      return { row, column: isFar ? 0 : column - 1 };
    case 'PageDown':
      return { row: row + page, column };
    case 'PageUp':
      return { row: row - page, column };
    case 'Home':
      return isFar ? { row: 0, column: 0 } : { row, column: 0 };
    case 'End':
      return isFar ? { row: lastRow, column: lastColumn } : { row, column: lastColumn };
    default:
      return null;
  }
}

function widthsOf(columns: readonly GridColumn[], rows: readonly (readonly Cell[])[]): readonly number[] {
  const ruler = document.createElement('canvas').getContext('2d')!;
  const family = getComputedStyle(document.body).fontFamily;
  return columns.map(({ name }, column) => {
    ruler.font = `600 12px ${family}`;
    let widest = ruler.measureText(name).width + ARROW_PX;
    ruler.font = `13px ${family}`;
    for (const cells of [...rows.slice(0, MEASURED_ROWS), ...rows.slice(-MEASURED_ROWS)])
      widest = Math.max(widest, ruler.measureText(shownText(cells[column])).width);
    return Math.round(Math.max(MIN_WIDTH_PX, Math.min(MAX_WIDTH_PX, widest + PADDING_PX)));
  });
}

function shownText(cell: Cell | undefined): string {
  if (cell === undefined) return '';
  if (cell.type === 'blob') return bytesText(cell.sizeBytes);
  return 'text' in cell ? cell.text.slice(0, MEASURED_CHARACTERS) : 'default';
}

/** Numbers stand below each other by their last digit, and so do their titles. */
function isOfNumbers(column: number, rows: readonly (readonly Cell[])[]): boolean {
  const first = rows
    .slice(0, MEASURED_ROWS)
    .map((cells) => cells[column])
    .find((cell) => cell?.type !== 'null' && cell?.type !== 'default');
  return first?.type === 'integer' || first?.type === 'float';
}

function showColumn(box: HTMLElement | null, widths: readonly number[], column: number): void {
  if (box === null) return;
  const left = widths.slice(0, column).reduce((sum, one) => sum + one, 0);
  const right = left + widths[column]!;
  if (left < box.scrollLeft) box.scrollLeft = left;
  else if (right > box.scrollLeft + box.clientWidth) box.scrollLeft = right - box.clientWidth;
}

/**
 * A grid of any size, which renders only the visible rows. Arrow keys move between cells, and the parent
 * component handles other keys.
 */
import type { ComponentChildren } from 'preact';
import { useEffect, useId, useMemo, useState } from 'preact/hooks';
import { Icon } from '../design/icon.tsx';
import { useWindowed } from '../state/windowed.ts';
import { bytesText, type Cell } from './cell.ts';
import { CellView } from './cell-view.tsx';
import './grid.css';

interface GridColumn {
  readonly name: string;
  readonly type: string;
  readonly isPrimaryKey?: boolean;
  /** The table that the column's foreign key refers to. */
  readonly references?: string;
  readonly sorted?: 'up' | 'down' | null;
}

export interface Spot {
  readonly row: number;
  readonly column: number;
}

export interface Selection {
  readonly spot: Spot;
  /** The first and last selected row, or null if only the current cell is selected. */
  readonly rows: readonly [first: number, last: number] | null;
}

export interface CellLink {
  readonly href: string;
  readonly label: string;
}

interface GridProps {
  readonly label: string;
  readonly columns: readonly GridColumn[];
  readonly rows: readonly (readonly Cell[])[];
  readonly classOfRow?: (row: number) => string;
  readonly isChanged?: (spot: Spot) => boolean;
  readonly onSort?: (column: number) => void;
  /** Called on Enter or a double click. */
  readonly onOpen?: (spot: Spot) => void;
  /** Returns true if the parent component handled the key. */
  readonly onKey?: (event: KeyboardEvent, spot: Spot) => boolean;
  /** Called when the last rows are almost visible. */
  readonly onNearEnd?: () => void;
  /** An editor that replaces one cell. */
  readonly editor?: (Spot & { readonly view: ComponentChildren }) | null;
  /** Receives the current selection, or null while there are no rows. */
  readonly selection?: { current: Selection | null };
  /** Called on Ctrl+C. */
  readonly onCopy?: (selection: Selection) => void;
  /** A link at the edge of a cell. Alt+Enter follows it. */
  readonly linkOf?: (spot: Spot) => CellLink | null;
  readonly footer?: ComponentChildren;
}

const LINE_PX = 32;
const HEAD_PX = 34;
const NEAR_END_LINES = 40;
const PADDING_PX = 28;
/** The width reserved in a column header for the sort arrow. */
const ARROW_PX = 18;
const LINK_PX = 24;
const MIN_WIDTH_PX = 64;
const MAX_WIDTH_PX = 360;
const MEASURED_ROWS = 60;
const MEASURED_CHARACTERS = 60;

export function Grid(props: GridProps) {
  const { label, columns, rows, onOpen, onKey, onSort, onNearEnd, editor = null } = props;
  const id = useId();
  const [chosen, setSpot] = useState<Spot>({ row: 0, column: 0 });
  // Rows may have been removed since the cell was selected.
  const spot = { ...chosen, row: Math.max(0, Math.min(chosen.row, rows.length - 1)) };
  /** The row at which a selection of rows began. */
  const [anchor, setAnchor] = useState<number | null>(null);
  const start = anchor === null ? null : Math.min(anchor, rows.length - 1);
  const range = start === null ? null : ([Math.min(start, spot.row), Math.max(start, spot.row)] as const);
  const selection: Selection = { spot, rows: range };
  if (props.selection !== undefined) props.selection.current = rows.length === 0 ? null : selection;
  const extend = (isExtending: boolean): void => setAnchor(isExtending ? (anchor ?? spot.row) : null);
  const { box, from, to, bringIntoView } = useWindowed<HTMLDivElement>(rows.length, LINE_PX, HEAD_PX);
  const widths = useMemo(
    () => widthsOf(columns, rows),
    [columns.map(({ name }) => name).join('\0'), rows[0], rows.length],
  );
  const width = widths.reduce((sum, one) => sum + one, 0);
  useEffect(() => {
    if (to >= rows.length - NEAR_END_LINES) onNearEnd?.();
  }, [to, rows.length]);

  // The selection follows the editor, so navigation continues from the edited cell.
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
  /** Returns true if the key selects, copies or follows a link. */
  const onCommand = ({ key, ctrlKey, metaKey, shiftKey, altKey }: KeyboardEvent): boolean => {
    const letter = (ctrlKey || metaKey) && !shiftKey ? key.toLowerCase() : null;
    const link = key === 'Enter' && altKey ? props.linkOf?.(spot) : null;
    if (letter === 'c' && props.onCopy !== undefined) props.onCopy(selection);
    else if (letter === 'a') {
      setAnchor(rows.length - 1);
      move({ ...spot, row: 0 });
    } else if (key === ' ' && shiftKey) extend(true);
    else if (key === 'Escape' && range !== null) extend(false);
    else if (link != null) location.hash = link.href;
    else return false;
    return true;
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    // An open editor handles its own keys.
    if (event.target !== event.currentTarget || rows.length === 0) return;
    if (onKey?.(event, spot) || onCommand(event)) {
      event.preventDefault();
      return;
    }
    const page = Math.floor((box.current?.clientHeight ?? 0) / LINE_PX) - 2;
    const next = spotAfter(event, spot, { page, lastRow: rows.length - 1, lastColumn: columns.length - 1 });
    if (next !== null) {
      extend(event.shiftKey);
      move(next);
    } else if (event.key === 'Enter') onOpen?.(spot);
    else return;
    event.preventDefault();
  };

  return (
    <div
      ref={box}
      class="grid"
      role="grid"
      aria-label={label}
      aria-multiselectable
      aria-rowcount={rows.length + 1}
      aria-colcount={columns.length}
      aria-activedescendant={rows.length > 0 ? `${id}-${spot.row}-${spot.column}` : undefined}
      tabIndex={0}
      onKeyDown={onKeyDown}
    >
      <div class="grid-head" role="row" aria-rowindex={1} style={{ minWidth: `${width}px` }}>
        {columns.map(({ name, type, isPrimaryKey, references, sorted = null }, column) => (
          <div
            key={column}
            role="columnheader"
            class={`grid-title ${isOfNumbers(column, rows) ? 'digits' : ''}`}
            style={{ width: `${widths[column]}px` }}
            aria-sort={sorted === null ? undefined : sorted === 'up' ? 'ascending' : 'descending'}
            title={[name, type, isPrimaryKey && 'primary key', references && `references ${references}`]
              .filter(Boolean)
              .join(', ')}
          >
            {onSort === undefined ? (
              <span>
                <Title column={columns[column]!} />
              </span>
            ) : (
              <button type="button" onClick={() => onSort(column)}>
                <Title column={columns[column]!} />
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
            aria-selected={range !== null && row >= range[0] && row <= range[1]}
            style={{ minWidth: `${width}px` }}
          >
            {cells.map((cell, column) => {
              const isHere = row === spot.row && column === spot.column;
              const isEdited = editor?.row === row && editor.column === column;
              const link = isEdited ? null : props.linkOf?.({ row, column });
              return (
                <div
                  key={column}
                  id={`${id}-${row}-${column}`}
                  role="gridcell"
                  tabIndex={-1}
                  // The grid keeps the keyboard focus, even after a click on a cell.
                  onFocus={(event) => event.target === event.currentTarget && box.current?.focus()}
                  class={classOf(cell, isHere, props.isChanged?.({ row, column }) ?? false)}
                  style={{ width: `${widths[column]}px` }}
                  onClick={(event) => {
                    extend(event.shiftKey);
                    setSpot({ row, column });
                    // Touch screens have no double click, so a second tap opens the cell.
                    if (isHere && 'pointerType' in event && event.pointerType === 'touch')
                      onOpen?.({ row, column });
                  }}
                  onDblClick={() => onOpen?.({ row, column })}
                >
                  {isEdited ? editor.view : <CellView cell={cell} type={props.columns[column]?.type} />}
                  {link != null && (
                    <a
                      class="grid-link"
                      href={link.href}
                      tabIndex={-1}
                      title={link.label}
                      aria-label={link.label}
                    >
                      <Icon name="right" />
                    </a>
                  )}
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

function Title({ column }: { readonly column: GridColumn }) {
  const keys = keysText(column);
  return (
    <>
      <span>{column.name}</span>
      {keys !== '' && <small class="grid-key">{keys}</small>}
      {column.type !== '' && <small class="grid-type">{column.type}</small>}
    </>
  );
}

function keysText({ isPrimaryKey, references }: GridColumn): string {
  return [isPrimaryKey && 'PK', references !== undefined && 'FK'].filter(Boolean).join(' ');
}

function classOf(cell: Cell, isHere: boolean, isChanged: boolean): string {
  const isNumber = cell.type === 'integer' || cell.type === 'float';
  return `grid-cell${isNumber ? ' digits' : ''}${isHere ? ' here' : ''}${isChanged ? ' changed' : ''}`;
}

/** Returns the cell that the key moves to, or null if it is not a navigation key. */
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

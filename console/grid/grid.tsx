/**
 * A grid of any size, which renders only the visible rows. Arrow keys move between cells, and the parent
 * component handles other keys.
 */
import type { ComponentChildren } from 'preact';
import { useEffect, useId, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { Icon } from '../design/icon.tsx';
import { useWindowed } from '../state/windowed.ts';
import type { Cell } from './cell.ts';
import { CellView } from './cell-view.tsx';
import {
  type GridColumn,
  isOfNumbers,
  keysText,
  showColumn,
  sumOf,
  useRenderedColumns,
  widthsOf,
} from './columns.ts';
import { anchorOf, type Choice, choiceOf, type Selection, type Spot, selectionOf } from './selection.ts';
import './grid.css';

export interface CellLink {
  readonly label: string;
  /** The address, or a function that goes there if the cell does not hold all that the address needs. */
  readonly target: string | (() => void);
}

/** One of the two ends of the rows. */
export type End = 'first' | 'last';

interface GridProps {
  readonly label: string;
  readonly columns: readonly GridColumn[];
  readonly rows: readonly (readonly Cell[])[];
  /** Identifies each row, wherever it moves. Without names, the rows must never change. */
  readonly names?: readonly string[];
  /** The rows of another subject, such as another sort, are shown from `origin` on, and none of them is selected. */
  readonly subject?: unknown;
  readonly origin?: End;
  readonly isBusy?: boolean;
  readonly classOfRow?: (row: number) => string;
  readonly isChanged?: (spot: Spot) => boolean;
  readonly onSort?: (column: number) => void;
  /** Called on Enter or a double click. */
  readonly onOpen?: (spot: Spot) => void;
  /** Returns true if the parent component handled the key. */
  readonly onKey?: (event: KeyboardEvent, spot: Spot) => boolean;
  /** Called when the rows that are farthest from `origin` are almost visible. */
  readonly onNearEnd?: () => void;
  /** Called when a key moves to the first or last row, which may not be loaded. */
  readonly onJump?: (end: End) => void;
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
/** With Ctrl, these keys move to the first or last row. */
const JUMPS: Readonly<Record<string, End>> = {
  Home: 'first',
  ArrowUp: 'first',
  End: 'last',
  ArrowDown: 'last',
};
const NO_CHOICE: Choice = { spot: { row: 0, column: 0 }, current: null, selected: null };

export function Grid(props: GridProps) {
  const { label, columns, rows, subject, origin = 'first', onOpen, onKey, onSort, editor = null } = props;
  const id = useId();
  const names = useMemo(() => props.names ?? rows.map((_, row) => String(row)), [props.names, rows.length]);
  const [choice, setChoice] = useState(NO_CHOICE);
  const selection = useMemo(() => selectionOf(choice, names), [choice, names]);
  const { spot, rows: range } = selection;
  if (props.selection !== undefined) props.selection.current = rows.length === 0 ? null : selection;
  const { box, from, to, bringIntoView } = useWindowed<HTMLDivElement>(rows.length, LINE_PX, HEAD_PX);
  // The columns keep their widths while other rows load.
  const measured = useRef(rows);
  if (rows.length > 0) measured.current = rows;
  const widths = useMemo(
    () => widthsOf(columns, measured.current),
    [columns.map(({ name }) => name).join('\0'), measured.current[0], measured.current.length],
  );
  const width = sumOf(widths);
  const [fromColumn, toColumn] = useRenderedColumns(box, widths);

  const move = (next: Spot, anchor: number | null = null): void => {
    const row = Math.max(0, Math.min(rows.length - 1, next.row));
    const column = Math.max(0, Math.min(columns.length - 1, next.column));
    setChoice(choiceOf(names, { row, column }, anchor));
    bringIntoView(row);
    showColumn(box.current, widths, column);
  };
  // A lost selection is forgotten, because a later row may get the same key.
  useLayoutEffect(() => {
    if (!selection.isChosen && choice.current !== null) setChoice({ ...NO_CHOICE, spot });
  }, [selection]);
  const shown = useRef({ subject, names });
  useLayoutEffect(() => {
    const before = shown.current;
    shown.current = { subject, names };
    if (before.subject !== subject || before.names.length === 0) {
      const row = origin === 'first' ? 0 : Math.max(0, names.length - 1);
      setChoice(({ spot: { column } }) => ({ ...NO_CHOICE, spot: { row, column } }));
      bringIntoView(row);
    } else if (origin === 'last') {
      // The rows in view keep their place when earlier ones are added above them.
      const top = Math.min(before.names.length - 1, Math.floor(box.current!.scrollTop / LINE_PX) + 1);
      const moved = names.indexOf(before.names[top]!) - top;
      if (moved > 0) box.current!.scrollTop += moved * LINE_PX;
      setChoice((old) => ({ ...old, spot: { ...old.spot, row: old.spot.row + Math.max(0, moved) } }));
    }
  }, [subject, names]);
  useEffect(() => {
    const isNear =
      origin === 'first'
        ? to >= rows.length - NEAR_END_LINES
        : box.current!.scrollTop < NEAR_END_LINES * LINE_PX;
    if (isNear) props.onNearEnd?.();
  }, [from, to, rows.length]);

  // The selection follows the editor, so navigation continues from the edited cell.
  useLayoutEffect(() => {
    if (editor !== null) move(editor);
  }, [editor?.row, editor?.column]);

  /** Returns true if the key selects, copies or follows a link. */
  const onCommand = ({ key, ctrlKey, metaKey, shiftKey, altKey }: KeyboardEvent): boolean => {
    const letter = (ctrlKey || metaKey) && !shiftKey ? key.toLowerCase() : null;
    const link = key === 'Enter' && altKey ? props.linkOf?.(spot) : null;
    if (letter === 'c' && props.onCopy !== undefined) props.onCopy(selection);
    else if (letter === 'a') move({ ...spot, row: 0 }, rows.length - 1);
    else if (key === ' ' && shiftKey) move(spot, anchorOf(selection));
    else if (key === 'Escape' && range !== null) move(spot);
    else if (typeof link?.target === 'string') location.hash = link.target;
    else if (link != null) link.target();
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
      move(next, event.shiftKey ? anchorOf(selection) : null);
      const end = JUMPS[event.key];
      if (end !== undefined && (event.ctrlKey || event.metaKey) && !event.shiftKey) props.onJump?.(end);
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
      aria-busy={props.isBusy}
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
            class={`grid-title ${isOfNumbers(column, measured.current) ? 'digits' : ''}`}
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
            style={{ minWidth: `${width}px`, paddingLeft: `${sumOf(widths.slice(0, fromColumn))}px` }}
          >
            {cells.slice(fromColumn, toColumn).map((cell, at) => {
              const column = fromColumn + at;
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
                  class={classOf(
                    cell,
                    isHere,
                    selection.isChosen,
                    props.isChanged?.({ row, column }) ?? false,
                  )}
                  style={{ width: `${widths[column]}px` }}
                  onClick={(event) => {
                    setChoice(choiceOf(names, { row, column }, event.shiftKey ? anchorOf(selection) : null));
                    // Touch screens have no double click, so a second tap opens the cell.
                    if (isHere && 'pointerType' in event && event.pointerType === 'touch')
                      onOpen?.({ row, column });
                  }}
                  onDblClick={() => onOpen?.({ row, column })}
                >
                  {isEdited ? editor.view : <CellView cell={cell} type={props.columns[column]?.type} />}
                  {link != null && <LinkView {...link} />}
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

function LinkView({ label, target }: CellLink) {
  const shared = { class: 'grid-link', tabIndex: -1, title: label, 'aria-label': label };
  return typeof target === 'string' ? (
    <a {...shared} href={target}>
      <Icon name="right" />
    </a>
  ) : (
    <button {...shared} type="button" role="link" onClick={target}>
      <Icon name="right" />
    </button>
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

function classOf(cell: Cell, isHere: boolean, isChosen: boolean, isChanged: boolean): string {
  const isNumber = cell.type === 'integer' || cell.type === 'float';
  return [
    'grid-cell',
    isNumber && 'digits',
    isHere && 'here',
    isHere && isChosen && 'chosen',
    isChanged && 'changed',
  ]
    .filter(Boolean)
    .join(' ');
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

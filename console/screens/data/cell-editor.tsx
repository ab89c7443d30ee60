/** Edits a value in its cell. Enter accepts the change, and Escape discards it. */
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Value } from '../../api/value.ts';
import type { Cell } from '../../grid/cell.ts';
import type { TableColumn } from '../../state/schema.ts';
import { typedValue } from './paging.ts';

interface CellEditorProps {
  readonly column: TableColumn;
  readonly cell: Cell;
  /** Called with the new value, or with null if the value is unchanged. */
  readonly onEnd: (value: Value | null) => void;
}

export function CellEditor({ column, cell, onEnd }: CellEditorProps) {
  const input = useRef<HTMLInputElement>(null);
  const before = 'text' in cell ? cell.text : '';
  const isOver = useRef(false);
  useLayoutEffect(() => {
    input.current?.focus();
    input.current?.select();
  }, []);
  const end = (typed: string | null): void => {
    if (isOver.current) return;
    isOver.current = true;
    const grid = input.current?.closest<HTMLElement>('.grid');
    // A NULL that was not edited must not become an empty string.
    const isSame = typed === null || typed === before;
    onEnd(isSame ? null : typedValue(typed, column.type));
    grid?.focus();
  };
  return (
    <input
      ref={input}
      defaultValue={before}
      aria-label={column.name}
      spellcheck={false}
      placeholder={cell.type === 'null' ? 'NULL' : ''}
      onKeyDown={(event) => {
        if (event.key === 'Enter') end(event.currentTarget.value);
        else if (event.key === 'Escape') end(null);
        else return;
        event.preventDefault();
        event.stopPropagation();
      }}
      onBlur={(event) => end(event.currentTarget.value)}
    />
  );
}

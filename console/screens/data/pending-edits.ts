/** Keeps pending edits, and the text in the value editor, with the user's other typed text. */
import { useMemo } from 'preact/hooks';
import { numberText } from '../../../cli/features/import/text/export-format.ts';
import { readTyped, typedEntries, useTyped } from '../../state/typed.ts';
import type { Edits, Target } from './edits.ts';

const EDITS = 'edits ';

/** Text that has been typed for a cell, and is not yet an edit. */
export interface Draft extends Target {
  readonly text: string;
}

/** The change is applied to the latest edits, so a running write may call it later. */
export type ChangeEdits = (change: (edits: Edits) => Edits) => void;

export function usePendingEdits(volume: string, table: string): readonly [Edits, ChangeEdits] {
  const [kept, keep] = useTyped(volume, EDITS + table);
  const editsIn = (json: string | null): Edits => fromJson<Edits>(json) ?? new Map();
  const change: ChangeEdits = (changed) => {
    const edits = changed(editsIn(readTyped(volume, EDITS + table)));
    keep(edits.size === 0 ? null : toJson(edits));
  };
  return [useMemo(() => editsIn(kept), [kept]), change];
}

export function useDraft(
  volume: string,
  table: string,
): readonly [Draft | null, (draft: Draft | null) => void] {
  const [kept, keep] = useTyped(volume, `value ${table}`);
  return [fromJson<Draft>(kept), (draft) => keep(draft && toJson(draft))];
}

export function useEditedTables(volume: string): readonly string[] {
  useTyped(volume, EDITS);
  return editedTables().flatMap((edited) => (edited.volume === volume ? edited.table : []));
}

/** Returns the tables of all volumes in which the user has pending edits. */
export function editedTables(): readonly { readonly volume: string | null; readonly table: string }[] {
  return typedEntries().flatMap(({ volume, name }) =>
    name.startsWith(EDITS) ? { volume, table: name.slice(EDITS.length) } : [],
  );
}

/** JSON has no maps, and neither infinities nor a negative zero. */
function toJson(kept: Edits | Draft): string {
  return JSON.stringify(kept, (_, value) => {
    if (value instanceof Map) return { entries: [...value] };
    return value?.type === 'float' && 'value' in value ? { float: numberText(value.value) } : value;
  });
}

function fromJson<T>(json: string | null): T | null {
  return JSON.parse(json ?? 'null', (_, value) => {
    if (Array.isArray(value?.entries)) return new Map(value.entries);
    return value?.float === undefined ? value : { type: 'float', value: Number(value.float) };
  });
}

/** Keeps pending edits across tables and screens, and makes the browser warn before they are lost. */
import { Store, useStore } from '../../state/store.ts';
import type { Edits } from './edits.ts';

export const NO_EDITS: Edits = new Map();

const pending = new Store<ReadonlyMap<string, Edits>>(new Map());

addEventListener('beforeunload', (event) => {
  if (pending.value.size > 0) event.preventDefault();
});

export function usePendingEdits(source: string, table: string): readonly [Edits, (edits: Edits) => void] {
  const key = `${source}/${table}`;
  const set = (edits: Edits): void => {
    const next = new Map(pending.value).set(key, edits);
    if (edits.size === 0) next.delete(key);
    pending.set(next);
  };
  return [useStore(pending).get(key) ?? NO_EDITS, set];
}

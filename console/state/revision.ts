/** Counts the changes made from this page, so that screens know when to reload their data. */
import { Store } from './store.ts';

export const revision = new Store(0);

export function reloadData(): void {
  revision.set(revision.value + 1);
}

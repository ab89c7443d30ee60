/** Counts the changes made from this page, so that screens know when to reload their data. */
import { Store } from './store.ts';

export const revision = new Store(0);

/** Counts the backtracks and resets made from this page. A point in time that was chosen before one has served its purpose. */
export const rewinds = new Store(0);

export function noteRewind(): void {
  rewinds.set(rewinds.value + 1);
  reloadData();
}

export function reloadData(): void {
  revision.set(revision.value + 1);
}

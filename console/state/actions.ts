/** What can be done with volumes and nodes, from wherever on the page: one question at a time is open. */
import { Store } from './store.ts';

export type NodeQuestion =
  | { readonly kind: 'add-node' }
  | { readonly kind: 'scrub' }
  | { readonly kind: 'drain' | 'replace'; readonly nodeId: string };

export type Action =
  | { readonly kind: 'create' }
  | { readonly kind: 'connect' }
  | { readonly kind: 'import'; readonly volume: string }
  /** `at`: as people name moments; null: now. */
  | { readonly kind: 'clone'; readonly volume: string; readonly at: string | null }
  | { readonly kind: 'snapshot'; readonly volume: string; readonly at: string | null }
  | { readonly kind: 'backtrack'; readonly volume: string; readonly to: string; readonly isForward?: boolean }
  | { readonly kind: 'drop-snapshot'; readonly volume: string; readonly name: string }
  | { readonly kind: 'merge'; readonly from: string }
  | { readonly kind: 'failover'; readonly volume: string; readonly to: string }
  | NodeQuestion
  | { readonly kind: 'window'; readonly volume: string }
  | { readonly kind: 'drop'; readonly volume: string }
  | { readonly kind: 'restore'; readonly volume: string; readonly at: string }
  /** What a commit, or a stretch of the past, has changed. */
  | { readonly kind: 'changes'; readonly from: string; readonly to: string; readonly title: string };

export const action = new Store<Action | null>(null);

export function openAction(wanted: Action): void {
  action.set(wanted);
}

export function closeAction(): void {
  action.set(null);
}

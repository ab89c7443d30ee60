/** The actions on volumes and nodes, which any screen can start. Only one action dialog is open at a time. */
import { Store } from './store.ts';

export type NodeQuestion =
  | { readonly kind: 'add-node' }
  | { readonly kind: 'scrub' }
  | { readonly kind: 'drain' | 'replace' | 'remove-node'; readonly nodeId: string };

export type Action =
  | { readonly kind: 'create' }
  | { readonly kind: 'connect' }
  | { readonly kind: 'import'; readonly volume: string }
  /** `at` is a point in time as users write it, or null for now. `reset` names a clone to reset. */
  | { readonly kind: 'clone'; readonly volume: string; readonly at: string | null; readonly reset?: string }
  | { readonly kind: 'snapshot'; readonly volume: string; readonly at: string | null }
  | { readonly kind: 'backtrack'; readonly volume: string; readonly to: string; readonly isForward?: boolean }
  | { readonly kind: 'drop-snapshot'; readonly volume: string; readonly name: string }
  | { readonly kind: 'merge'; readonly from: string }
  | { readonly kind: 'undo'; readonly volume: string; readonly lsn: number }
  /** `select` finds `count` rows at the point in time `from` of the volume whose id is `volumeId`. */
  | {
      readonly kind: 'restore-rows';
      readonly from: string;
      readonly select: string;
      readonly count: number;
      readonly volumeId: string;
    }
  | { readonly kind: 'failover'; readonly volume: string; readonly to: string }
  | NodeQuestion
  | { readonly kind: 'window'; readonly volume: string }
  | { readonly kind: 'drop'; readonly volume: string }
  | { readonly kind: 'restore'; readonly volume: string; readonly at: string }
  /** Shows what some commits changed, without those between them. Each range has its first and last LSN. */
  | {
      readonly kind: 'commits';
      readonly volume: string;
      readonly ranges: readonly (readonly [number, number])[];
    }
  /** Shows what a commit or a period of history changed. `branch` is the state at which a clone `to` left `from`. */
  | {
      readonly kind: 'changes';
      readonly from: string;
      readonly to: string;
      readonly title: string;
      readonly branch?: string;
    };

export const action = new Store<Action | null>(null);

export function openAction(wanted: Action): void {
  action.set(wanted);
}

export function closeAction(): void {
  action.set(null);
}

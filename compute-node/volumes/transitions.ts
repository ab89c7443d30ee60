/**
 * The states of a volume on one compute node, the transitions between them, and the rules for which transition
 * waits for which. This file is pure; slot.ts applies the rules, and docs/internals/compute-nodes.md has the
 * reasons for them.
 */
import { isDefaultMode, type VolumeMode } from '../../src/register/mode.ts';
import type { Peer } from '../peers/messages.ts';

export type Transition =
  | 'failover' // drains and closes the volume, so that another node can take it over
  | 'mode' // drains the volume, commits a new mode and reopens it, or opens its successor in a reset
  | 'backtrack' // reopens the volume at an older point
  | 'adopt' // opens another volume under the name, for a deployment
  | 'update' // commits new fields of the mode, while the volume stays open
  | 'close' // closes the volume, which reopens on its next use
  | 'drop'; // closes a volume whose name has been removed

export type SlotState<Volume> =
  | { readonly kind: 'closed' | 'opening'; readonly volume: null }
  | { readonly kind: 'open'; readonly volume: Volume }
  | {
      readonly kind: 'changing';
      readonly by: Transition;
      /** Null while the volume is closed or being opened. */
      readonly volume: Volume | null;
      /** The next primary in a planned failover, from the time when requests wait there. */
      readonly next: Peer | null;
    };

/** Only these transitions may reopen the volume, and at most one of them runs at a time. */
export const REOPENING: readonly Transition[] = ['mode', 'backtrack', 'adopt'];

/** A transition does not start while one in its row is running. */
const WAITS_FOR: Readonly<Record<Transition, readonly Transition[]>> = {
  failover: [...REOPENING, 'failover'],
  mode: [...REOPENING, 'update', 'failover'],
  backtrack: [...REOPENING, 'update', 'failover'],
  // After a failover, an adoption would take the name back from the next primary.
  adopt: [...REOPENING, 'update'],
  // The writes that a failover drains may be waiting for this update.
  update: [...REOPENING, 'update'],
  // Other transitions close the volume when they fail, and must cope with an epoch that ends at any time.
  close: [],
  // The name is already gone, so clients must not continue during a drain.
  drop: [],
};

/** If transitions overlap, the state names the first of these. An update leaves the state as it is. */
export const PRECEDENCE: readonly Transition[] = ['failover', ...REOPENING, 'drop', 'close'];

/** Returns true if `by` cannot start yet. `queued` are the transitions that came before it and still wait. */
export function mustWait(
  by: Transition,
  running: readonly Transition[],
  queued: readonly Transition[],
): boolean {
  const isInTheWay = (other: Transition): boolean => WAITS_FOR[by].includes(other);
  // A transition that passes a failover also passes the queue, because the queue may be waiting for one.
  return running.some(isInTheWay) || (isInTheWay('failover') && queued.some(isInTheWay));
}

/** Returns the next primary if a planned failover is moving the volume away, otherwise null. */
export function successorIn(state: SlotState<unknown>): Peer | null {
  return state.kind === 'changing' ? state.next : null;
}

/**
 * Returns the node at which another node should repeat a request that `self` has refused, or null if it must
 * search for the primary. A volume with a mode briefly has no primary whenever the mode changes, and other
 * nodes must not take it over then. A cached primary is never passed on, because two nodes with outdated
 * entries would send requests to each other forever.
 */
export function nextPrimaryIn(state: SlotState<{ readonly mode?: VolumeMode }>, self: Peer): Peer | null {
  const returnsHere = state.kind === 'changing' && (state.by === 'mode' || state.by === 'adopt');
  return successorIn(state) ?? (returnsHere || !isDefaultMode(state.volume?.mode) ? self : null);
}

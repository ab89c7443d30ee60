/**
 * Names a link for forwarded SQL by the pair id and the copies at both ends. A detached copy therefore cannot write,
 * and a result never has the LSNs of another copy in the same region.
 */
import { type CopyId, firstIdOf, regionOf } from '../link/roster.ts';
import { type GlobalState, otherCopies } from '../link/state.ts';

export function linkIdOf(pair: string, from: CopyId, to: CopyId): string {
  // The first two copies use the pair id alone.
  return [from, to].every((copy) => copy === firstIdOf(regionOf(copy))) ? pair : `${pair}:${from}:${to}`;
}

/** Returns the copy that may use the link, or null if none may. */
export function senderOfLink(state: GlobalState | null, linkId: string): CopyId | null {
  return (
    state && (otherCopies(state).find((from) => linkIdOf(state.pair, from, state.copy) === linkId) ?? null)
  );
}

export function admitsLink(state: GlobalState | null, linkId: string): boolean {
  return senderOfLink(state, linkId) !== null;
}

/**
 * Finds the records of an earlier tenure that this region received as a secondary region, so that it can pass them on
 * to a region that missed them. They keep their global LSNs, as if they came from the region that wrote them.
 */
import type { Lsn } from '../../../../src/log/lsn.ts';
import { covers, globalLsnOf } from '../link/anchors.ts';
import { closedAnchors, dataAt, ownLsnOf } from '../link/global-lsns.ts';
import type { RegionLink } from '../link/link.ts';
import { FILLERS, type Opening, ROLLED_BACK } from '../link/messages.ts';
import { type GlobalLsn, hasReached, indexOf, type StateWithData, startAfter } from '../link/tenures.ts';

const NEVER_RECEIVED = 'no other region has the commits that the copy lacks';

export type Relayed =
  /** The records after `afterLsn` and up to `throughLsn` in this region's log. */
  | { readonly kind: 'records'; readonly afterLsn: Lsn; readonly throughLsn: Lsn }
  | { readonly kind: 'opening'; readonly opening: Opening }
  | { readonly kind: 'gone'; readonly reason: string };

/** Returns what follows `after` in the tenure that ends at `fork`. */
export function relayAfter(link: RegionLink, after: StateWithData, fork: StateWithData): Relayed {
  const anchors = closedAnchors(link).filter(({ copy, other }) => copy === after.copy && other <= fork.lsn);
  const covering = anchors.filter((anchor) => covers(anchor, after));
  for (const { own, other, length } of covering.toReversed()) {
    const count = Math.min(other + (length ?? 0), fork.lsn) - after.lsn;
    const afterLsn = (own + after.lsn - other) as Lsn;
    if (count > 0) return { kind: 'records', afterLsn, throughLsn: (afterLsn + count) as Lsn };
  }
  const { newest, state } = link;
  const isAhead = newest !== null && hasReached(state, newest, fork);
  // An empty run has no anchor. But a copy with a record that never arrived here would lose it at the next opening.
  if (covering.length === 0 && ownLsnOf(link, after.data) === null) {
    const wasFollowing = isAhead && anchors.some(({ other, length }) => length !== 0 && other <= after.lsn);
    return { kind: 'gone', reason: wasFollowing ? ROLLED_BACK : NEVER_RECEIVED };
  }
  const [next] = anchors.filter(({ other }) => other > after.lsn).sort((a, b) => a.other - b.other);
  if (next !== undefined)
    return {
      kind: 'opening',
      opening: openingWith(globalLsnOf(next), dataAt(link, next.dataLsn ?? next.own)),
    };
  if (!isAhead || ownLsnOf(link, fork.data) === null) return { kind: 'gone', reason: NEVER_RECEIVED };
  return { kind: 'opening', opening: nextTenure(link, fork) };
}

/** Returns the opening of the tenure that continues from `fork`. */
export function nextTenure({ state }: RegionLink, fork: StateWithData): Opening {
  return openingWith(startAfter(state, indexOf(state, fork)), fork.data);
}

/** Any of the skipped empty runs may have begun with a backtrack, so the opening names its data. */
function openingWith(start: GlobalLsn, data: GlobalLsn): Opening {
  return { ...start, backtrack: { ...FILLERS.target, lsn: data.lsn, data } };
}

/**
 * Releases before 0.5.0 know only two regions, so their states and views name no copies. A pair keeps that format
 * until both clusters are at level 7. This file converts it, so the protocol itself has only one form.
 */
import { assert } from '../../../../src/base/assert.ts';
import { LEVELS } from '../../../../src/level/levels.ts';
import type { Anchor } from './anchors.ts';
import type { PairView, View } from './messages.ts';
import { type CopyId, firstIdOf, firstRoster, regionOf } from './roster.ts';
import { type GlobalState, isSource, otherCopies, type Tail } from './state.ts';
import { UNKNOWN_MICROS } from './tenures.ts';

export interface PairState
  extends Pick<GlobalState, 'pair' | 'phase' | 'number' | 'promotion' | 'lastOffer' | 'keyGap' | 'stale'> {
  readonly region: string;
  readonly otherRegion: string;
  readonly maxLagMs: number | null;
  readonly isArmed: boolean;
  /** Only the newest is recorded. */
  readonly tail: Tail | null;
  readonly anchors: readonly Omit<Anchor, 'copy'>[];
}

export function fromPairState(stored: PairState): GlobalState {
  const { region, otherRegion, maxLagMs, isArmed: _, anchors, tail, ...same } = stored;
  const [copy, other] = [firstIdOf(region), firstIdOf(otherRegion)];
  return {
    ...same,
    ...rolesOf(stored, copy, other),
    hasPairFormat: true,
    tails: tail === null ? [] : [tail],
    roster: firstRoster([region, otherRegion], maxLagMs),
    former: stored.phase === 'demoted' ? { number: 0, primary: copy, promotion: null, earlier: [] } : null,
    // The anchor for the data of the first copy may have the time of a later run.
    anchors: anchors.map((anchor, index) => ({
      ...anchor,
      copy: other,
      micros: anchor.length === 0 && index < anchors.length - 1 ? UNKNOWN_MICROS : anchor.micros,
    })),
  };
}

export function toPairState(state: GlobalState): PairState {
  const { pair, phase, number, promotion, lastOffer, keyGap, stale, tails, roster } = state;
  const [other] = otherCopies(state);
  assert(other !== undefined && roster.length === 2, 'a volume in the pair format has two copies');
  return {
    ...{ pair, phase, number, promotion, lastOffer, keyGap, stale },
    tail: tails.at(-1) ?? null,
    region: regionOf(state.copy),
    otherRegion: regionOf(other),
    maxLagMs: roster[0]?.maxLagMs ?? null,
    isArmed: state.armed.length > 0,
    anchors: state.anchors.map(({ copy: _, ...anchor }) => anchor),
  };
}

/** Returns null if the volume has left the pair format, because the view is then an old one that arrived late. */
export function fromPairView(view: PairView, state: GlobalState): View | null {
  const [sender] = otherCopies(state);
  if (!state.hasPairFormat || sender === undefined) return null;
  const unreported = { level: LEVELS.modes, end: null, isCurrent: true, lagMs: 0, tail: null };
  return { ...view, ...rolesOf(view, sender, state.copy), ...unreported, roster: state.roster };
}

/** Two regions take turns, so the log of the secondary region holds everything before the last promotion. */
function rolesOf(
  { phase, promotion, isArmed }: PairState | PairView,
  copy: CopyId,
  other: CopyId,
): Pick<GlobalState, 'copy' | 'primary' | 'earlier' | 'offeredTo' | 'armed'> {
  const [primary, secondary] = isSource(phase) ? [copy, other] : [other, copy];
  return {
    copy,
    primary,
    earlier: promotion === null ? [] : [{ number: 0, primary: secondary, promotion: null }],
    offeredTo: phase === 'offering' ? other : null,
    armed: isArmed ? [secondary] : [],
  };
}

/**
 * Reads an old stored format: the state of a global volume as releases 0.3.0 and 0.4.0 defined it, for exactly two
 * regions. Later releases wrote it too, while a cluster was below level 7. The next change of the state replaces it.
 */
import type { Anchor } from './anchors.ts';
import { type CopyId, firstIdOf, firstRoster } from './roster.ts';
import { type GlobalState, isSource, type Tail } from './state.ts';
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

/** Two regions take turns, so the log of the secondary region holds everything before the last promotion. */
function rolesOf(
  { phase, promotion, isArmed }: PairState,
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

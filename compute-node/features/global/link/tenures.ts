/**
 * A tenure is the time for which one region is the primary region, and a succession lists the tenures that led to
 * the current one. It defines the history of a global volume: the log of each tenure's primary region, from the
 * tenure's start to the fork of the next. A region's log never changes, so two successions that share a state also
 * share everything before it.
 */
import type { State } from '../../../../src/backup/piece.ts';
import { MAX_EARLIER_TENURES } from './limits.ts';
import type { CopyId } from './roster.ts';

/** The value of `micros` for a state in a merged run, whose parts have lost their opening times. */
export const UNKNOWN_MICROS = 0;

/** A state in the log of the copy that was the primary region at the time. It means the same in every region. */
export interface GlobalLsn extends State {
  readonly copy: CopyId;
}

/** A region keeps no anchor for an empty run, but can still find such a state by its data. */
export interface StateWithData extends GlobalLsn {
  /** The last record that is visible in the state. */
  readonly data: GlobalLsn;
}

/**
 * Where a promotion happened in the logs of two regions. Both states have the same data, and their `micros` is the
 * time at which their run was opened.
 */
export interface Promotion {
  /** The last state of the previous tenure that the new primary region had. */
  readonly fork: State;
  /** The first state of the new primary region. */
  readonly start: State;
  /** The last record that is visible in both. An old stored state lacks it (old-pair-state.ts). */
  readonly data?: GlobalLsn;
}

export interface Rank {
  /** The promotion number. It rises with every change of roles. */
  readonly number: number;
  readonly primary: CopyId;
}

export interface Tenure extends Rank {
  /** Null if the tenure reaches back to the start of its primary region's log. */
  readonly promotion: Promotion | null;
}

/** The current tenure, and those before it from the oldest on. */
export interface Succession extends Tenure {
  readonly earlier: readonly Tenure[];
}

/** The higher number wins. Regions without contact can take the same number, and then the ids decide. */
export function outranks(one: Rank, other: Rank): boolean {
  return one.number > other.number || (one.number === other.number && one.primary < other.primary);
}

export function isSameTenure(one: Rank, other: Rank): boolean {
  return one.number === other.number && one.primary === other.primary;
}

export function successionOf({ number, primary, promotion, earlier }: Succession): Succession {
  return { number, primary, promotion, earlier };
}

export function tenuresOf({ number, primary, promotion, earlier }: Succession): readonly Tenure[] {
  return [...earlier, { number, primary, promotion }];
}

type Place = Pick<GlobalLsn, 'copy' | 'lsn'>;

export function isSameLsn(one: Place, other: Place): boolean {
  return one.copy === other.copy && one.lsn === other.lsn;
}

export function isInTenure(tenure: Tenure, { copy, lsn }: Place): boolean {
  return copy === tenure.primary && lsn >= startOf(tenure);
}

/** Returns the index of the tenure that contains the state, or -1 if the state is not in this history. */
export function indexOf(succession: Succession, state: Place): number {
  if (isInTenure(succession, state)) return succession.earlier.length;
  return succession.earlier.findLastIndex(
    (tenure, index) => isInTenure(tenure, state) && state.lsn <= lsnOf(endOf(succession, index)),
  );
}

/** Returns true if `state` is in this history, and not after `position`. */
export function hasReached(succession: Succession, position: Place, state: Place): boolean {
  const [reached, wanted] = [indexOf(succession, position), indexOf(succession, state)];
  return wanted >= 0 && (reached > wanted || (reached === wanted && position.lsn >= state.lsn));
}

/** Returns the last state of the tenure at `index`, or null if that is the current one. */
export function endOf(succession: Succession, index: number): StateWithData | null {
  const tenure = succession.earlier[index];
  const { promotion } = succession.earlier[index + 1] ?? succession;
  if (tenure === undefined || promotion === null) return null;
  const fork = { ...promotion.fork, copy: tenure.primary };
  return { ...fork, data: promotion.data ?? fork };
}

/** Returns the first state of the tenure that follows the earlier tenure at `index`. */
export function startAfter(succession: Succession, index: number): GlobalLsn {
  const { primary, promotion } = succession.earlier[index + 1] ?? succession;
  return { ...(promotion as Promotion).start, copy: primary };
}

/** Returns the tenures that precede one which forks at `fork`. */
export function tenuresThrough(succession: Succession, fork: Place): readonly Tenure[] {
  return tenuresOf(succession)
    .slice(0, indexOf(succession, fork) + 1)
    .slice(-MAX_EARLIER_TENURES);
}

/**
 * Returns the last state of a region's history that is in the history of `theirs` too, or null if there is none. The
 * region has followed `ours` up to `end`, which is null if it is the primary region.
 */
export function lastCommonState(
  ours: Succession,
  end: StateWithData | null,
  theirs: Succession,
): StateWithData | null {
  const [ourTenures, theirTenures] = [tenuresOf(ours), tenuresOf(theirs)];
  const last = end === null ? ours.earlier.length : indexOf(ours, end);
  for (let index = last; index >= 0; index -= 1) {
    const tenure = ourTenures[index] as Tenure;
    const ourEnd = index === last ? end : endOf(ours, index);
    const shared = theirTenures.findLastIndex(
      (other, at) =>
        other.primary === tenure.primary &&
        startOf(other) <= lsnOf(ourEnd) &&
        startOf(tenure) <= lsnOf(endOf(theirs, at)),
    );
    if (shared < 0) continue;
    const theirEnd = endOf(theirs, shared);
    return lsnOf(theirEnd) <= lsnOf(ourEnd) ? theirEnd : ourEnd;
  }
  return null;
}

function startOf({ promotion }: Tenure): number {
  return promotion?.start.lsn ?? 0;
}

function lsnOf(end: State | null): number {
  return end?.lsn ?? Number.POSITIVE_INFINITY;
}

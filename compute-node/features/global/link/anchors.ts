/**
 * An anchor pairs an LSN of this region with the global LSN (tenures.ts) of the same data. Records are copied one
 * to one, so later LSNs keep the same offset until this region or the one that wrote them opens a run.
 *
 * Invariants
 * 1. An anchor is committed before the records that it describes.
 * 2. Only the last anchor can be open (without a length), and no run after that anchor's run has records.
 */
import { runsAround } from '../../../../src/backup/states.ts';
import { assert } from '../../../../src/base/assert.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { lastStateOf, type Run } from '../../../../src/log/run.ts';
import type { CopyId } from './roster.ts';
import { type GlobalLsn, UNKNOWN_MICROS } from './tenures.ts';

/** Keeps the mode small. A backtrack to a state before the oldest anchor makes the copy stale. */
const MAX_ANCHORS = 1_000;

/** One state of the volume, with its LSN in this region and in the region that was the primary region then. */
export interface Position {
  readonly own: Lsn;
  readonly copy: CopyId;
  readonly other: Lsn;
  /** The time at which `copy` opened the run of `other`. It tells histories with equal LSNs apart. */
  readonly micros: number;
}

export interface Anchor extends Position {
  /** The number of records that follow in both regions, or null if they continue to the end of the run of `own`. */
  readonly length: number | null;
  /** This region's last record that is visible at `own`. The first copy and old stored anchors have none. */
  readonly dataLsn?: Lsn;
}

export function globalLsnOf({ copy, other, micros }: Position): GlobalLsn {
  return { copy, lsn: other, micros };
}

export function positionAt(own: Lsn, { copy, lsn, micros }: GlobalLsn): Position {
  return { own, copy, other: lsn, micros };
}

/** Returns the newest state that this region has received. `vdl` is this region's VDL. */
export function positionOf(anchors: readonly Anchor[], runs: readonly Run[], vdl: Lsn): Position {
  const last = anchors.at(-1);
  assert(last !== undefined, 'a secondary region has an anchor');
  const { run } = runsAround(runs, last.own);
  const endLsn = (run && lastStateOf(run)) ?? vdl;
  // An empty run may have been merged into the one before it, which ends below the anchor.
  const length = last.length ?? Math.max(0, endLsn - last.own);
  const { copy, micros } = last;
  return { own: (last.own + length) as Lsn, copy, other: (last.other + length) as Lsn, micros };
}

/** Closes the last anchor at `end`. */
export function closedAt(anchors: readonly Anchor[], end: Position): readonly Anchor[] {
  const last = anchors.at(-1) as Anchor;
  return [...anchors.slice(0, -1), { ...last, length: end.own - last.own }];
}

/** Appends `next` to closed anchors. It replaces a last anchor that describes no record. */
export function withAnchor(anchors: readonly Anchor[], next: Anchor): readonly Anchor[] {
  const kept = anchors.at(-1)?.length === 0 ? anchors.slice(0, -1) : anchors;
  return [...kept, next].slice(-MAX_ANCHORS);
}

/** Returns true if the state is the anchor's own, or that after one of its records. */
export function covers({ copy, other, length, micros }: Anchor, state: GlobalLsn): boolean {
  if (copy !== state.copy || state.lsn < other || (length !== null && state.lsn > other + length))
    return false;
  return micros === state.micros || micros === UNKNOWN_MICROS || state.micros === UNKNOWN_MICROS;
}

/** Translates an LSN of `copy` to this region's. Returns null if no anchor covers it. */
export function translate(anchors: readonly Anchor[], copy: CopyId, lsn: Lsn): Lsn | null {
  const anchor = anchors.findLast((one) => covers(one, { copy, lsn, micros: UNKNOWN_MICROS }));
  return anchor === undefined ? null : ((anchor.own + lsn - anchor.other) as Lsn);
}

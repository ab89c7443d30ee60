/**
 * Translates LSNs between two regions. An anchor pairs an LSN of this region with the other region's LSN for the
 * same data. Records are copied one to one, so later LSNs keep the same offset until either region opens a run.
 *
 * Invariants
 * 1. An anchor is committed before the records that it describes.
 * 2. Only the last anchor can be open (without a length), and no run after that anchor's run has records.
 */
import { runsAround } from '../../../src/backup/states.ts';
import { assert } from '../../../src/base/assert.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { lastStateOf, type Run } from '../../../src/log/run.ts';

/** Keeps the mode small. A backtrack to a state before the oldest anchor makes the copy stale. */
const MAX_ANCHORS = 1_000;

/** One state of the volume, with its LSN in this region and in the other. */
export interface Position {
  readonly own: Lsn;
  readonly other: Lsn;
  /** The time at which the other region opened the run of `other`. It tells histories with equal LSNs apart. */
  readonly micros: number;
}

export interface Anchor extends Position {
  /** The number of records that follow in both regions, or null if they continue to the end of the run of `own`. */
  readonly length: number | null;
}

/** Returns the newest state that both regions have. `vdl` is this region's VDL. */
export function positionOf(anchors: readonly Anchor[], runs: readonly Run[], vdl: Lsn): Position {
  const last = anchors.at(-1);
  assert(last !== undefined, 'a secondary region has an anchor');
  const { run } = runsAround(runs, last.own);
  const endLsn = (run && lastStateOf(run)) ?? vdl;
  // An empty run may have been merged into the one before it, which ends below the anchor.
  const length = last.length ?? Math.max(0, endLsn - last.own);
  return { own: (last.own + length) as Lsn, other: (last.other + length) as Lsn, micros: last.micros };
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

/** Translates an LSN of the region `from` to the opposite region. Returns null if no anchor covers it. */
export function translate(anchors: readonly Anchor[], from: 'own' | 'other', lsn: Lsn): Lsn | null {
  const anchor = anchors.findLast(
    ({ [from]: first, length }) => lsn >= first && (length === null || lsn <= first + length),
  );
  return anchor === undefined
    ? null
    : ((anchor[from === 'own' ? 'other' : 'own'] + lsn - anchor[from]) as Lsn);
}

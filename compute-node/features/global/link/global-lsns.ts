/**
 * Translates between this region's LSNs and global LSNs (tenures.ts). The anchors cover the records that came from
 * other regions. Every other record was written here.
 */
import { openingOf, runsAround } from '../../../../src/backup/states.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { isSealed } from '../../../../src/log/run.ts';
import type { AdministeredLog } from '../../../log/volume-log.ts';
import {
  type Anchor,
  closedAt,
  covers,
  globalLsnOf,
  type Position,
  positionAt,
  positionOf,
  withAnchor,
} from './anchors.ts';
import { dataLsnOf, hasShown, isSameData } from './history.ts';
import type { GlobalState } from './state.ts';
import { type GlobalLsn, isSameLsn, type StateWithData, UNKNOWN_MICROS } from './tenures.ts';

export interface LocalCopy {
  readonly state: Pick<GlobalState, 'copy' | 'anchors'>;
  readonly log: Pick<AdministeredLog, 'past' | 'vdl'>;
}

/** Returns the newest durable state that a secondary region has received. */
export function lastPosition({ state, log }: LocalCopy): Position {
  return positionOf(state.anchors, log.past.manifest.runs, log.vdl);
}

export function lastReceived(local: LocalCopy): StateWithData {
  const position = lastPosition(local);
  return { ...globalLsnOf(position), data: dataAt(local, position.own) };
}

/** Returns the anchors, with the last one closed at the durable end of its run. */
export function closedAnchors(local: LocalCopy): readonly Anchor[] {
  const { anchors } = local.state;
  return anchors.at(-1)?.length === null ? closedAt(anchors, lastPosition(local)) : anchors;
}

/**
 * Appends an anchor for `state`. With a `target`, the volume must show that LSN before it continues. Without one, the
 * next records follow the volume's durable end.
 */
export function anchoredAt(local: LocalCopy, target: Lsn | null, state: GlobalLsn): readonly Anchor[] {
  const { past, vdl } = local.log;
  const own = target ?? vdl;
  const length = target === null ? null : 0;
  return withAnchor(closedAnchors(local), {
    ...positionAt(own, state),
    length,
    dataLsn: dataLsnOf(past.manifest, own),
  });
}

/** Returns the global LSN of the last record that is visible at this region's `lsn`. */
export function dataAt(local: LocalCopy, lsn: Lsn): GlobalLsn {
  const { anchors, copy } = local.state;
  const { manifest } = local.log.past;
  const last = dataLsnOf(manifest, lsn);
  const anchor =
    anchors.findLast(({ own, length }) => last > own && (length === null || last <= own + length)) ??
    anchors.find(({ own, dataLsn }) => own === last && dataLsn !== last);
  if (anchor === undefined) {
    const { run } = runsAround(manifest.runs, last);
    return {
      copy,
      lsn: last,
      micros: run === undefined || isSealed(run) ? UNKNOWN_MICROS : run.openedAtMicros,
    };
  }
  // In a merged run, the opening of one of its parts looks like a record.
  if (anchor.own === last && anchor.dataLsn !== undefined) return dataAt(local, anchor.dataLsn);
  return { ...globalLsnOf(anchor), lsn: (anchor.other + last - anchor.own) as Lsn };
}

/** Returns this region's LSN for a state, or null if it does not know the state. */
export function ownLsnOf(local: LocalCopy, state: GlobalLsn): Lsn | null {
  const { log } = local;
  const anchors = closedAnchors(local).filter((anchor) => covers(anchor, state));
  const anchor = anchors.findLast(({ other }) => other < state.lsn) ?? anchors[0];
  if (anchor !== undefined) return (anchor.own + state.lsn - anchor.other) as Lsn;
  return state.copy === local.state.copy && hasShown(log.past.manifest, log.vdl, state) ? state.lsn : null;
}

/** Returns an LSN of this region at which `data` is the last visible record, or null. It prefers the VDL. */
export function lsnShowing(local: LocalCopy, data: GlobalLsn): Lsn | null {
  const { vdl } = local.log;
  const own = ownLsnOf(local, data);
  // A record that was undone and then received again has two LSNs here.
  return own !== null && isSameLsn(dataAt(local, own), dataAt(local, vdl)) ? vdl : own;
}

/**
 * Returns `lsn`, and then the openings of runs with the same data, newest first. A backtrack shows old data under a new
 * LSN, so any one of them may be the only one that is still retained.
 */
export function* lsnsWithDataOf(local: LocalCopy, lsn: Lsn): Generator<Lsn> {
  yield lsn;
  const data = dataAt(local, lsn);
  for (const opening of local.log.past.manifest.runs.map(openingOf).reverse())
    if (opening.lsn !== lsn && isSameLsn(dataAt(local, opening.lsn), data)) yield opening.lsn;
}

/** Works like `lsnShowing`, but prefers the state's own LSN, which stays in the history window for longer. */
export function lsnOfState(local: LocalCopy, state: StateWithData): Lsn | null {
  const [exact, byData] = [ownLsnOf(local, state), lsnShowing(local, state.data)];
  if (exact === null || byData === null) return exact ?? byData;
  return isSameData(local.log.past.manifest, exact, byData) ? (Math.max(exact, byData) as Lsn) : byData;
}

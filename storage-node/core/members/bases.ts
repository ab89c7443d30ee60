/**
 * A base holds the part of a parent volume that clones on this node see. A clone's pages build on the
 * parent's pages at the branch point, on the same node. A node with a clone's segment therefore needs the
 * parent's segment up to the branch point, even if it is not a member of the parent's PG. Such a segment is
 * read-only, does not vote or follow the log, and is deleted with the last clone that needs it.
 */
import {
  type Lsn,
  NO_LSN,
  type NodeId,
  type PgIndex,
  type RunId,
  type VolumeId,
} from '../../../src/log/lsn.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import type { NodeContext } from '../segment/context.ts';
import { peersOf } from '../segment/manifests.ts';
import type { Segment } from '../segment/segment.ts';

interface NeededBase {
  readonly volume: VolumeId;
  readonly pg: PgIndex;
  /** The newest branch point of the local clones, and the newest run that any branch point names. */
  readonly throughLsn: Lsn;
  readonly newestRun: RunId;
  /** The nodes that host the same clones and therefore have the same base. */
  readonly peers: readonly NodeId[];
}

/** Returns the segments of other volumes that local segments descend from, by name. */
export function neededBases(ctx: NodeContext): ReadonlyMap<string, NeededBase> {
  const needed = new Map<string, NeededBase>();
  for (const segment of ctx.segments.allKept()) {
    if (segment.manifest === null) continue;
    const peers = peersOf(segment.manifest.value, segment.pg, ctx.options.nodeId);
    for (const { parent } of segment.runs) {
      if (parent === null || parent.volume === segment.volume) continue;
      const name = `${parent.volume}/${segment.pg}`;
      const known = needed.get(name);
      needed.set(name, {
        volume: parent.volume,
        pg: segment.pg,
        throughLsn: Math.max(known?.throughLsn ?? NO_LSN, parent.lsn) as Lsn,
        newestRun: Math.max(known?.newestRun ?? 0, parent.run) as RunId,
        peers: [...new Set([...(known?.peers ?? []), ...peers])],
      });
    }
  }
  return needed;
}

/** Returns whether all of the segment's ancestors are complete on this node up to their branch points. */
export function areBasesWhole(ctx: NodeContext, segment: Segment): boolean {
  const parents = segment.runs.map(({ parent }) => parent);
  return parents.every((parent) => {
    if (parent === null || parent.volume === segment.volume) return true;
    const base = ctx.segments.kept(parent.volume, segment.pg);
    return base?.isHydrated === true && base.holdsThrough(parent.lsn) && areBasesWhole(ctx, base);
  });
}

/**
 * Returns whether a base has everything that local clones see of it. The clones may refer to runs that are
 * newer than the base's manifest.
 */
export function isBaseSufficient(base: Segment, { throughLsn, newestRun }: NeededBase): boolean {
  const runs = base.manifest?.value.runs;
  return runs !== undefined && headRun(runs).id >= newestRun && base.pagesThrough >= throughLsn;
}

export function isNeededAsBase(ctx: NodeContext, segment: Segment): boolean {
  return neededBases(ctx).has(segment.name);
}

export function neededBaseOf(ctx: NodeContext, base: Segment): NeededBase | null {
  return neededBases(ctx).get(base.name) ?? null;
}

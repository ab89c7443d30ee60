/**
 * A base holds the part of a parent volume that clones on this node see. A clone's pages build on the
 * parent's pages at the branch point, on the same node. A node with a clone's segment therefore needs the
 * parent's segment up to the branch point, even if it is not a member of the parent's PG. Such a segment is
 * read-only, does not vote or follow the log, and is deleted with the last clone that needs it.
 */
import { headRun } from '../../../src/timeline/visibility.ts';
import type { NodeContext } from '../segment/context.ts';
import type { NeededBase } from '../segment/clone-index.ts';
import type { Segment } from '../segment/segment.ts';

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
  return neededBaseOf(ctx, segment) !== null;
}

export function neededBaseOf(ctx: NodeContext, base: Segment): NeededBase | null {
  return ctx.segments.clones.neededOf(base.name);
}

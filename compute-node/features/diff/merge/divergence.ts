/** Finds the point at which two volumes diverged. It is the base of the first merge between them. */
import { badRequest, TidemarkError } from '../../../../src/base/errors.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { ReadPoint } from '../../../../src/log/run.ts';
import type { Naming } from '../../../../src/register/deployment.ts';
import { commonPoint } from '../../../../src/timeline/ancestry.ts';
import { whyHidden } from '../../../engine/sql/raw-indexes.ts';
import type { ComputeContext } from '../../../timelines/context.ts';
import { originOf, readCloneOrigin } from '../../../timelines/origin.ts';
import type { ResolvedPoint } from '../../../timelines/point-in-time-resolver.ts';
import { readRawIndexes } from '../identity/stored-schema.ts';
import type { Lineage } from '../../../timelines/changed-pages/lineage.ts';
import { pagesAt } from '../../../timelines/changed-pages/point-pages.ts';

/** Returns the volumes that have had a name with this history. */
export function namedVolumes(naming: Naming | null): ReadonlySet<VolumeId> {
  return new Set(naming?.switches.flatMap(({ from, to }) => [from, to]));
}

/** Returns the point at which the source diverged from the target, whose name has the history `naming`. */
export async function divergenceOf(
  lineage: Lineage,
  theirs: ResolvedPoint,
  ours: ResolvedPoint,
  naming: Naming | null,
): Promise<ReadPoint | null> {
  const path = await lineage.pathOf(theirs);
  // The target has the changes of every volume that a deployment has taken its name from, but not their records.
  // A clone of such a volume therefore diverged from the target where it was cloned.
  const named = namedVolumes(naming);
  const parent = named.has(theirs.point.volume) ? undefined : path.find(({ volume }) => named.has(volume));
  return parent === undefined || parent.volume === ours.point.volume
    ? commonPoint(path, await lineage.pathOf(ours))
    : { volume: parent.volume, run: parent.run, lsn: parent.lastLsn };
}

/**
 * Rejects with BAD_REQUEST if a merge would carry rows into or out of a masked copy and its clones. They have no
 * ancestor in common with other volumes, but a base that the user names would get around that.
 */
export async function refuseMasked(
  { readMode }: ComputeContext,
  lineage: Lineage,
  points: readonly ResolvedPoint[],
): Promise<void> {
  const roots = new Map<VolumeId, string>();
  for (const point of points) roots.set(await lineage.rootOf(point), point.name);
  if (roots.size === 1) return;
  for (const [root, name] of roots) {
    if (originOf(await readMode?.(root)).isMasked !== true) continue;
    throw badRequest(
      `'${name}' has masked data, so it cannot be merged with an unrelated volume or its source`,
      {
        nextStep:
          'To change the source, run the migration on it. A masked copy can be merged only with its own clones.',
      },
    );
  }
}

export function noCommonAncestor(theirs: ResolvedPoint, ours: ResolvedPoint): TidemarkError {
  return badRequest(`'${theirs.name}' and '${ours.name}' have no common ancestor to merge from`, {
    nextStep: 'Merge a clone with its parent, or with another clone of that parent.',
  });
}

/** A merge copies raw indexes as they are. Rejects with UNSUPPORTED if an unrelated volume would then show a clone's. */
export async function refuseRevealingMerge(
  context: ComputeContext,
  lineage: Lineage,
  from: ResolvedPoint,
  into: ResolvedPoint,
): Promise<void> {
  if ((await lineage.rootOf(from)) === (await lineage.rootOf(into))) return;
  if ((await readCloneOrigin(context.directory, from.manifest))?.parent == null) return;
  const index = (await readRawIndexes(pagesAt(context, from))).find(({ kind }) => kind !== 'samples');
  if (index === undefined || (await readCloneOrigin(context.directory, into.manifest)) !== null) return;
  throw new TidemarkError('UNSUPPORTED', whyHidden(index.table), {
    nextStep: `Export '${from.name}', import the file as a new volume, and merge from that.`,
  });
}

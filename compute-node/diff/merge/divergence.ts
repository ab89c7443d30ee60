/** Finds the point at which two volumes diverged. It is the base of the first merge between them. */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { ReadPoint } from '../../../src/log/run.ts';
import type { Naming } from '../../../src/register/deployment.ts';
import { commonPoint } from '../../../src/timeline/ancestry.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import type { Lineage } from '../lineage.ts';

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

export function noCommonAncestor(theirs: ResolvedPoint, ours: ResolvedPoint): TidemarkError {
  return new TidemarkError(
    'BAD_REQUEST',
    `'${theirs.name}' and '${ours.name}' have no common ancestor to merge from`,
    { nextStep: 'Merge a clone with its parent, or with another clone of that parent.' },
  );
}

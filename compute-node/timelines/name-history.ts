/**
 * A deployment's switch moves a name from one volume to another, and records that in the modes of both. This is
 * the only file of timelines that reads those records: drops, settings and points in time ask here.
 */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import {
  deploymentOf,
  namingOf,
  otherSide,
  precedesSwitch,
  standbyName,
} from '../../src/register/deployment.ts';
import type { VolumeMode } from '../../src/register/mode.ts';
import { formatPointInTime, formatTime, type PointInTime } from '../../src/timeline/point-in-time.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import type { ResolvedPointInTime } from './api.ts';
import type { ComputeContext } from './context.ts';

/** Returns true for the live volume of a deployment, which can lose its name without being dropped. */
export function isLiveSide(mode: VolumeMode | undefined): boolean {
  return deploymentOf(mode)?.role === 'live';
}

/** Returns true if a switch has frozen the volume that had `name`, or has already given the name to another. */
export function isLosingName(mode: VolumeMode | undefined, name: string): boolean {
  return deploymentOf(mode)?.name === name && mode?.kind !== 'writable';
}

/**
 * Returns true if a deployment may be moving the volume's name, or has given it another one. The name in `named`
 * may be outdated.
 */
export async function isKeptByDeployment(
  { directory, readMode }: ComputeContext,
  { volume }: NamedVolume,
): Promise<boolean> {
  const mode = await readMode?.(volume);
  const naming = namingOf(mode);
  const member = deploymentOf(mode);
  if (naming === null || member?.role === 'draft') return false;
  // A deployment that is still being created may have lost the name to a drop.
  const isCreating = member?.role === 'live' && member.phase === 'creating';
  if (member !== null && !isCreating) return true;
  if ((await directory.lookup(naming.name))?.volume === volume) return true;
  // Another deployment may have moved the name between the two reads.
  return (await readMode?.(volume))?.id !== mode?.id;
}

/** Rejects with GONE if clients of the name used another volume at that point in time. */
export async function sinceSwitch<Resolved extends ResolvedPointInTime>(
  resolving: Promise<Resolved>,
  pointInTime: PointInTime | null,
  mode: VolumeMode | undefined,
): Promise<Resolved> {
  const naming = namingOf(mode);
  const last = naming?.periods.at(-1);
  if (naming === null || last?.from == null || last.to !== null) return resolving;
  if (pointInTime === null) return resolving;
  const when = formatPointInTime(pointInTime);
  const member = deploymentOf(mode);
  const elsewhere =
    member?.role === 'live' && member.hasSwitched
      ? `${standbyName(member, otherSide(member.side))}@${when}`
      : null;
  if (pointInTime.kind === 'snapshot') {
    return resolving.catch((error: unknown) => {
      if (elsewhere === null || !isTidemarkError(error, 'SNAPSHOT_NOT_FOUND')) throw error;
      throw new TidemarkError(error.code, error.message, {
        nextStep: `If it was created before the switch of the deployment, use ${elsewhere}.`,
      });
    });
  }
  const resolved = await resolving.catch((error: unknown) => {
    const isOfOther =
      pointInTime.kind === 'lsn' && isTidemarkError(error, 'CUT') && precedesSwitch(naming, pointInTime.lsn);
    if (isOfOther || (isTidemarkError(error, 'BEFORE_CREATION') && naming.periods[0]?.from !== null))
      return null;
    throw error;
  });
  if (resolved !== null && !precedesSwitch(naming, resolved.point.lsn)) return resolved;
  throw new TidemarkError(
    'GONE',
    `${when} is before the switch of a deployment at ${formatTime(last.from.micros)}, when '${naming.name}' was another volume`,
    {
      nextStep:
        elsewhere !== null
          ? `Use ${elsewhere}.`
          : 'That volume was dropped when the deployment finished. Restore the point in time from a backup.',
    },
  );
}

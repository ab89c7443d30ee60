/**
 * A deployment's switch moves a name from one volume to another, and records that in the modes of both.
 * Drops, settings and points in time ask here what those records mean for the volume that they have found.
 */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { deploymentOf, namingOf, precedesSwitch, retiredOf } from '../../src/register/deployment.ts';
import type { VolumeMode } from '../../src/register/mode.ts';
import { formatPointInTime, type PointInTime } from '../../src/timeline/point-in-time.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import type { ResolvedPointInTime } from './api.ts';
import type { ComputeContext } from './context.ts';
import { keepsHistory } from './history-expiry/earlier-volumes.ts';

/** Returns true for the live volume of a deployment, which can lose its name without being dropped. */
export function isLiveSide(mode: VolumeMode | undefined): boolean {
  return deploymentOf(mode)?.role === 'live';
}

/** Returns true if a switch has frozen the volume that had `name`, or has already given the name to another. */
export function isLosingName(mode: VolumeMode | undefined, name: string): boolean {
  return deploymentOf(mode)?.name === name && mode?.kind !== 'writable';
}

/**
 * Returns true if a deployment may be moving the volume's name, has given it another one, or has left history in it.
 * The name in `named` may be outdated.
 */
export async function isKeptByDeployment(
  context: ComputeContext,
  named: NamedVolume,
  mode: VolumeMode | undefined,
): Promise<boolean> {
  const { directory, readMode } = context;
  const { volume } = named;
  if (mode !== undefined && retiredOf(mode) !== null) return keepsHistory(context, named, mode);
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
  if (pointInTime === null || pointInTime.kind === 'snapshot') return resolving;
  const resolved = await resolving.catch((error: unknown) => {
    const isOfOther =
      pointInTime.kind === 'lsn' && isTidemarkError(error, 'CUT') && precedesSwitch(naming, pointInTime.lsn);
    if (isOfOther || (isTidemarkError(error, 'BEFORE_CREATION') && naming.periods[0]?.from !== null))
      return null;
    throw error;
  });
  if (resolved !== null && !precedesSwitch(naming, resolved.point.lsn)) return resolved;
  throw beforeSwitch(naming.name, pointInTime);
}

/** The error of an operation that cannot cross a switch, such as a backtrack. */
export function beforeSwitch(name: string, pointInTime: PointInTime): TidemarkError {
  const when = formatPointInTime(pointInTime);
  return new TidemarkError(
    'GONE',
    `${when} is before the switch of a deployment, when '${name}' was another volume`,
    {
      nextStep: `Read or clone ${name}@${when}, or restore rows from it. To go back in place, run \`tidemark deploy rollback ${name}\` first, unless the deployment has ended.`,
    },
  );
}

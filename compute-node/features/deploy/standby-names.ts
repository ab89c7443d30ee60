/**
 * Finds the names that a deployment's sides have as the standby. A user's volume may have NAME-green or NAME-old. The
 * side then gets a spare name, but only on request: a script that counts on the usual name would change that volume.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { VOLUME_NAME_PATTERN } from '../../../src/base/limits.ts';
import { type LiveMember, spareName, standbyName } from '../../../src/register/deployment.ts';
import { checkVolumeName } from '../../cluster/io/directory.ts';
import { newVolumeId } from '../../timelines/clone.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type { DeployContext } from './context.ts';
import { liveOf, updateLive } from './members.ts';

/** Returns what a new deployment records about its names. Rejects with VOLUME_EXISTS or BAD_NAME. */
export async function chooseNames(
  { directory, random }: DeployContext,
  name: string,
  allowsSpareNames: boolean,
): Promise<Pick<LiveMember, 'spareNames'>> {
  const green = standbyName({ name }, 'green');
  if (allowsSpareNames) {
    const isFree = VOLUME_NAME_PATTERN.test(green) && (await directory.lookup(green)) === null;
    return { spareNames: isFree ? {} : { green: spareName(name, 'green', newVolumeId(random)) } };
  }
  if ((await directory.lookup(green)) !== null) throw nameTaken(green);
  return {};
}

/** Reserves the name that the live volume will have after the switch, and returns it. Rejects with VOLUME_EXISTS. */
export async function reserveStandbyName(context: DeployContext, live: OpenedVolume): Promise<string> {
  const member = liveOf(live) as LiveMember;
  const { name, side, generation, spareNames } = member;
  const wanted = standbyName(member, side);
  const isValid = VOLUME_NAME_PATTERN.test(wanted);
  if (isValid && (await context.directory.names.reserve(wanted, live.log.volume, generation))) return wanted;
  if (spareNames === undefined || side in spareNames) {
    checkVolumeName(wanted);
    throw nameTaken(wanted);
  }
  // The name is recorded first, so that the end of the deployment frees it.
  const spare = spareName(name, side, newVolumeId(context.random));
  await updateLive(context, live, { spareNames: { ...spareNames, [side]: spare } });
  return reserveStandbyName(context, live);
}

function nameTaken(name: string): TidemarkError {
  return new TidemarkError(
    'VOLUME_EXISTS',
    `volume '${name}' already exists, and the deployment needs its name`,
    {
      nextStep:
        'A deployment that `deploy create --spare-names` or `migrate --online` begins uses another name.',
    },
  );
}

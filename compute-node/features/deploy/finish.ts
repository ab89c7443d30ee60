/**
 * Ends a deployment whose live volume is in the phase `finishing`, or was left in `creating`. Every step can be
 * repeated.
 *
 * Invariant: the deployment is removed from the live volume's mode last, after the volume's record was renamed.
 * Until then, the cleanup of dropped volumes skips the volume, and its next primary resumes this procedure.
 */
import { ignoring } from '../../../src/base/errors.ts';
import { deploymentOf, type LiveMember, standbyName } from '../../../src/register/deployment.ts';
import type { NamedVolume } from '../../cluster/io/directory.ts';
import { volumeDropped } from '../../log/write/writer-errors.ts';
import { isNamed } from '../../timelines/cleanup.ts';
import { modeOf } from '../../volumes/modes.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import { dropCursor } from './apply/applier.ts';
import type { DeployContext } from './context.ts';
import {
  demotePredecessor,
  holdStandby,
  liveOf,
  NO_NAMING,
  recordOf,
  standbyNameOf,
  withMember,
} from './members.ts';

export async function finish(context: DeployContext, live: OpenedVolume): Promise<void> {
  const { directory, modes, backups, logger } = context;
  const member = liveOf(live) as LiveMember;
  const { name, side, generation, keepsStandby } = member;
  await unlessDropped(demotePredecessor(context, live));
  if (keepsStandby) await unlessDropped(release(context, live));
  else await (member.hasSwitched ? unlessDropped(retire(context, member)) : dropStandby(context, member));
  if (member.hasSwitched) await directory.records.rename(live.log.volume, name, generation);
  await directory.names.free(standbyName(member, side), live.log.volume);
  await modes.update(live, withMember(modeOf(live), 'writable', null));
  context.sql.stopRecording(live);
  logger.log('info', 'finished a deployment', { name, live: side });
  if (!keepsStandby) await backups?.afterDrop(standbyNameOf(member), name);
}

/** Turns the standby into an ordinary volume. */
async function release(context: DeployContext, live: OpenedVolume): Promise<void> {
  const standby = await holdStandby(context, live);
  const { name } = standby;
  if (standby.unrestricted === undefined) return;
  await dropCursor(standby.unrestricted);
  const naming = { ...NO_NAMING, name, standbyOf: live.name };
  await context.modes.change(standby, withMember(modeOf(standby), 'writable', null, naming));
}

/** Takes the name from a standby that has been live, and keeps its history (timelines/history-expiry/earlier-volumes.ts). */
async function retire(context: DeployContext, member: LiveMember): Promise<void> {
  const { directory, modes, volumes, backups } = context;
  const standby = await recordOf(context, member.standby, standbyNameOf(member));
  const { name, volume } = standby;
  if (await isNamed(context, standby)) await backups?.catchUpAnywhere(name);
  const mode = await directory.settings.readMode(volume);
  const features = { ...mode.features, retired: { name: member.name } };
  if (deploymentOf(mode) !== null)
    await modes.swap(standby, mode, withMember({ features }, 'following', null));
  await directory.names.unbind(name, volume, member.generation);
  await volumes.end(standby, volumeDropped(name));
  await directory.names.free(name, volume);
}

export function dropStandby(context: DeployContext, member: LiveMember): Promise<void> {
  const reading = recordOf(context, member.standby, standbyNameOf(member));
  return unlessDropped(reading.then((standby) => drop(context, standby)));
}

function unlessDropped(work: Promise<void>): Promise<void> {
  return work.catch(ignoring('VOLUME_DROPPED'));
}

async function drop(context: DeployContext, standby: NamedVolume): Promise<void> {
  const { directory, modes, timelines, backups } = context;
  const { name, volume } = standby;
  // If green was dropped before it followed, another volume may have its name by now.
  if (await isNamed(context, standby)) await backups?.catchUpAnywhere(name);
  await directory.names.release(name, volume);
  const mode = await directory.settings.readMode(volume);
  if (deploymentOf(mode) !== null) await modes.swap(standby, mode, withMember(mode, 'following', null));
  await timelines.giveUp(standby);
}

/**
 * Builds the modes of a deployment's volumes, and keeps the standby in the state that the live volume's mode
 * describes. This code runs only on the live volume's primary, which is also the standby's primary.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import {
  type DeploymentMember,
  deploymentOf,
  type LiveMember,
  type Naming,
  namingOf,
  type OtherMember,
  otherSide,
  standbyName,
} from '../../../src/register/deployment.ts';
import type { ModeKind, VolumeMode } from '../../../src/register/mode.ts';
import { PURPOSE_MARKS } from '../../../src/register/purpose.ts';
import type { NamedVolume } from '../../cluster/io/directory.ts';
import { modeChanged, modeOf, type NextMode } from '../../volumes/modes.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type { DeployContext } from './context.ts';

export const NO_NAMING: Omit<Naming, 'name'> = { periods: [], switches: [] };

/** Returns the deployment of which the volume is the live side, or null. */
export function liveOf(opened: OpenedVolume): LiveMember | null {
  const member = deploymentOf(opened.mode);
  return member?.role === 'live' ? member : null;
}

export function standbyNameOf(member: LiveMember): string {
  return standbyName(member, otherSide(member.side));
}

/** Returns `mode` with `member` as its deployment state, or without one for null. Other features keep their state. */
export function withMember(
  mode: Pick<VolumeMode, 'features'>,
  kind: ModeKind,
  member: DeploymentMember | null,
  naming?: Naming,
): NextMode {
  const features = { ...mode.features, deployment: member ?? undefined, ...(naming && { naming }) };
  if (member === null || member.role === 'draft') return { kind, manager: null, features };
  const { name } = member;
  const role =
    kind === 'frozen'
      ? 'is being switched'
      : member.role === 'live'
        ? 'has a deployment'
        : `follows '${name}' in a deployment`;
  const finish = `\`tidemark deploy finish ${name}\` ends the deployment.`;
  const nextStep = member.role === 'live' ? finish : `To test writes, clone it. ${finish}`;
  return { kind, manager: { role, nextStep }, features };
}

/** Commits a change of the deployment's state without reopening the volume. */
export function updateLive(
  { modes }: DeployContext,
  live: OpenedVolume,
  change: Partial<LiveMember>,
): Promise<void> {
  const mode = modeOf(live);
  return modes.update(live, withMember(mode, mode.kind, { ...(liveOf(live) as LiveMember), ...change }));
}

/** Returns the record of one of the deployment's volumes, under the given name. */
export async function recordOf(
  { directory }: DeployContext,
  volume: VolumeId,
  name: string,
): Promise<NamedVolume> {
  const record = await directory.records.read(volume);
  if (record === null) throw new TidemarkError('VOLUME_DROPPED', `volume '${name}' was dropped`);
  const { move: _, ...place } = record;
  return { ...place, name };
}

/** Takes the standby over unless it is open here. Rejects if this node is no longer the live volume's primary. */
export async function holdStandby(context: DeployContext, live: OpenedVolume): Promise<OpenedVolume> {
  const { volumes } = context;
  const member = liveOf(live) as LiveMember;
  const name = standbyNameOf(member);
  await live.log.confirmReadable();
  let standby = await volumes.current(name);
  if (standby?.log.volume !== member.standby) {
    const record = await recordOf(context, member.standby, name);
    // That read takes seconds on a node that is cut off. The takeover is forced, and would depose a successor.
    await live.log.confirmReadable();
    standby = await volumes.adopt(record, modeChanged(name));
  }
  // Another primary may have completed a switch meanwhile. The standby would then be live, and must get no steps.
  await live.log.confirmReadable();
  return standby;
}

/** Returns the standby, open here and closed to clients' writes. */
export async function holdFollowingStandby(
  context: DeployContext,
  live: OpenedVolume,
): Promise<OpenedVolume> {
  const standby = await holdStandby(context, live);
  return deploymentOf(standby.mode)?.role === 'draft' ? changeRole(context, standby, 'standby') : standby;
}

/** Closes green to clients' writes, or opens it again. Rejects with IN_USE if a transaction stays open. */
export function changeRole(
  { modes }: DeployContext,
  green: OpenedVolume,
  role: OtherMember['role'],
): Promise<OpenedVolume> {
  const member = { ...(deploymentOf(green.mode) as OtherMember), role };
  const next = withMember(modeOf(green), role === 'draft' ? 'writable' : 'following', member);
  return modes.change(green, next, { mustDrain: role === 'standby' });
}

/**
 * Completes a switch after the name has moved to `live`: the previous live volume becomes the standby, and gets the
 * standby's name. Every step is conditional, so it can be repeated.
 */
export async function demotePredecessor(context: DeployContext, live: OpenedVolume): Promise<void> {
  const { directory, modes } = context;
  const member = liveOf(live) as LiveMember;
  const { name, generation, standby } = member;
  const last = namingOf(live.mode)?.switches.at(-1);
  if (last?.from !== standby) return;
  const ownName = standbyNameOf(member);
  const [mode, record] = await Promise.all([
    directory.settings.readMode(standby),
    recordOf(context, standby, ownName),
    directory.records.rename(live.log.volume, name, generation),
    directory.records.rename(standby, ownName, generation),
  ]);
  const previous = deploymentOf(mode);
  if (previous === null) return;
  if (previous.generation < generation) {
    const { periods, switches } = namingOf(mode) ?? NO_NAMING;
    // The old volume's period as the live volume ends when its successor's begins, so no time falls between them.
    const to = { lsn: last.end.lsn, micros: last.start.micros };
    const naming = {
      name: ownName,
      periods: periods.map((period) => ({ ...period, to: period.to ?? to })),
      switches,
    };
    const demoted = { role: 'standby', name, side: previous.side, generation } as const;
    await modes.swap(record, mode, withMember(mode, 'following', demoted, naming));
  }
  await directory.names.bind(record, null, generation);
  for (const listener of context.listeners) listener.onMarked?.(record, PURPOSE_MARKS.auxiliary);
}

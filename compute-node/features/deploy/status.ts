/** Describes the state of a deployment, and why it does not allow a command. */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { deploymentOf, endsByItself, type LiveMember } from '../../../src/register/deployment.ts';
import type { VolumeDirectory } from '../../cluster/io/directory.ts';
import type { DeploymentStatus, ListedDeployment } from './api.ts';
import type { Problem } from './check/soundness.ts';
import type { FollowLoop } from './follow-loop.ts';
import { standbyNameOf } from './members.ts';

const STATES = {
  creating: 'migrating',
  migrating: 'migrating',
  switching: 'switching',
  decided: 'switching',
  finishing: 'finishing',
} as const;

export function statusOf(member: LiveMember, loop: FollowLoop | null): DeploymentStatus {
  const { name, side, phase, verification, rules, label, migration } = member;
  const halt = loop?.halt ?? null;
  const following = loop === null ? 'detached' : halt === null ? 'following' : 'halted';
  const reason = rules?.rollbackObstacle ?? (side === 'green' ? (halt?.message ?? null) : null);
  return {
    name,
    live: side,
    standby: standbyNameOf(member),
    state: phase === 'following' ? following : STATES[phase],
    lagMs: loop?.lagMs ?? null,
    halt,
    verification,
    rollback: rules === null ? null : { keepsWrites: reason === null, reason },
    ...(label !== undefined && (side === 'green' || !member.hasSwitched) && { label }),
    ...(migration !== undefined && { migration }),
  };
}

/** Describes the deployments of these volumes as of the listing's last refresh. It opens none. */
export function listedDeployments(
  { settings }: VolumeDirectory,
  volumes: readonly { readonly name: string; readonly volume: string }[],
): readonly ListedDeployment[] {
  return volumes.flatMap(({ name, volume }) => {
    const member = deploymentOf(settings.listed(volume as VolumeId).mode);
    if (member?.role !== 'live' || member.name !== name) return [];
    const { side, migration } = member;
    const stage = stageOf(member);
    const finish = `end it with \`tidemark deploy finish ${name}\``;
    const toEnd = member.hasSwitched
      ? `Unless you want to switch ${side === 'blue' ? 'again' : 'back'}, ${finish}.`
      : null;
    const toGoOn =
      migration === undefined
        ? `\`tidemark deploy status ${name}\` shows its next step`
        : 'Unless `tidemark migrate --online` is still running, run it again';
    const nextStep = endsByItself(member) ? null : (toEnd ?? `${toGoOn}, or ${finish}.`);
    return {
      name,
      live: side,
      standby: standbyNameOf(member),
      stage,
      nextStep,
      ...(migration && { migration }),
    };
  });
}

function stageOf({ side, hasSwitched, rules, verification }: LiveMember): ListedDeployment['stage'] {
  if (hasSwitched) return side === 'green' ? 'switched' : 'rolled-back';
  return rules === null ? 'migrating' : verification?.hasPassed ? 'verified' : 'following';
}

export function notReady(message: string, nextStep: string): TidemarkError {
  return new TidemarkError('DEPLOYMENT_NOT_READY', message, { nextStep });
}

/** Throws if the check before a switch or rollback has found a problem in the standby. */
export function requireSound(member: LiveMember, [problem]: readonly Problem[]): void {
  if (problem === undefined) return;
  const { name, side } = member;
  const otherwise =
    side === 'blue'
      ? `or correct the migration in a new deployment, after \`tidemark deploy finish ${name}\``
      : 'or add --discard-writes to roll back to blue as it is';
  throw notReady(
    `'${standbyNameOf(member)}' cannot get the name, because of table '${problem.table}': ${problem.message}`,
    `Nothing was changed. Repair the rows in '${name}', ${otherwise}.`,
  );
}

/** `liveName` is given if the volume is the other side of a deployment. */
export function notFound(name: string, liveName?: string): TidemarkError {
  return new TidemarkError('DEPLOYMENT_NOT_FOUND', `volume '${name}' has no deployment`, {
    nextStep:
      liveName === undefined
        ? `Begin one with \`tidemark deploy create ${name}\`.`
        : `It is part of the deployment of '${liveName}'; use that name.`,
  });
}

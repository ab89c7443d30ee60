/** Describes the state of a deployment, and why it does not allow a command. */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { LiveMember } from '../../../src/register/deployment.ts';
import type { DeploymentStatus } from './api.ts';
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
  const { name, side, phase, verification, rules, label } = member;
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
  };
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

/** Describes the state of a deployment, and why it does not allow a command. */
import { TidemarkError } from '../../src/base/errors.ts';
import type { LiveMember } from '../../src/register/deployment.ts';
import type { DeploymentStatus } from './api.ts';
import type { Follower } from './follower.ts';
import { standbyNameOf } from './members.ts';

const STATES = {
  creating: 'migrating',
  migrating: 'migrating',
  switching: 'switching',
  decided: 'switching',
  finishing: 'finishing',
} as const;

export function statusOf(member: LiveMember, follower: Follower | null): DeploymentStatus {
  const { name, side, phase, verification, rules } = member;
  const halt = follower?.halt ?? null;
  const following = follower === null ? 'detached' : halt === null ? 'following' : 'halted';
  const reason = rules?.rollbackObstacle ?? (side === 'green' ? (halt?.message ?? null) : null);
  return {
    name,
    live: side,
    standby: standbyNameOf(member),
    state: phase === 'following' ? following : STATES[phase],
    lagMs: follower?.lagMs ?? null,
    halt,
    verification,
    rollback: rules === null ? null : { keepsWrites: reason === null, reason },
  };
}

export function notReady(message: string, nextStep: string): TidemarkError {
  return new TidemarkError('DEPLOYMENT_NOT_READY', message, { nextStep });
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

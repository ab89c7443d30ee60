/** The checks before a deployment is finished. Each refuses before anything has changed. */
import { ignoring, orElse } from '../../../src/base/errors.ts';
import { deploymentOf, endsByItself, type LiveMember } from '../../../src/register/deployment.ts';
import { modeRefusal } from '../../../src/register/mode.ts';
import { requireUnprotected } from '../../../src/register/tenant.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type { FinishRequest } from './api.ts';
import type { DeployContext } from './context.ts';
import type { FollowLoop } from './follow-loop.ts';
import { standbyNameOf } from './members.ts';
import { notReady } from './status.ts';

/** A refusal names only this many, so that it stays one line. */
const MAX_NAMED_SNAPSHOTS = 5;

/** Throws if the request was meant for another deployment of the volume than its present one. */
export function requireSameDeployment(
  live: OpenedVolume,
  member: LiveMember,
  { label, isSelfEnding, volume }: FinishRequest,
): void {
  const { name } = member;
  if (label !== undefined && (member.label !== label || member.hasSwitched))
    throw notReady(`the deployment of '${name}' has another label, or was switched`, 'Nothing was changed.');
  if (isSelfEnding && !(endsByItself(member) && (volume ?? live.log.volume) === live.log.volume))
    throw notReady(
      `the deployment of '${name}' has changed meanwhile`,
      'Nothing was changed. Run the command again.',
    );
}

/**
 * Rejects if the standby is protected or managed, or, without `force`, if snapshots or writes would be lost with it.
 * Returns true if the standby still has its name.
 */
export async function requireDroppableStandby(
  context: DeployContext,
  member: LiveMember,
  force: boolean,
  followLoop: () => FollowLoop | null,
): Promise<boolean> {
  const { directory } = context;
  const dropped = standbyNameOf(member);
  const standby = await directory.lookup(dropped);
  const isNamed = standby?.volume === member.standby;
  if (isNamed) requireUnprotected(standby);
  const mode = await directory.settings.readMode(member.standby);
  if (deploymentOf(mode)?.role === 'draft' && mode.manager !== null)
    throw modeRefusal(dropped, mode, 'be dropped');
  if (force || !isNamed) return isNamed;
  if (!member.hasSwitched) await refuseSnapshots(context, dropped);
  else if (member.side === 'blue') await refuseLeftWrites(context, member, followLoop());
  return true;
}

async function refuseSnapshots({ timelines }: DeployContext, dropped: string): Promise<void> {
  const names = (await timelines.snapshots(dropped)).map(({ name }) => name);
  if (names.length === 0) return;
  const more = names.length > MAX_NAMED_SNAPSHOTS ? ', …' : '';
  throw notReady(
    `finishing drops '${dropped}' with its snapshots: ${names.slice(0, MAX_NAMED_SNAPSHOTS).join(', ')}${more}`,
    `Clone those that you need (\`tidemark clone ${dropped}@SNAPSHOT NEW\`), then add --force.`,
  );
}

async function refuseLeftWrites(
  context: DeployContext,
  member: LiveMember,
  loop: FollowLoop | null,
): Promise<void> {
  // A step opens the loop's session, which has the plan.
  await loop?.catchUp(new AbortController().signal).catch(ignoring('DEPLOYMENT_HALTED'));
  const plan = await loop?.betweenSteps(async (found) => found).catch(orElse(null, 'DEPLOYMENT_HALTED'));
  const tables = (await context.sql.leftWrites?.(context, member, plan ?? null)) ?? [];
  if (tables.length === 0) return;
  const green = standbyNameOf(member);
  throw notReady(
    `finishing drops '${green}', which has writes from before the rollback that blue lacks, in ${tables.map((name) => `'${name}'`).join(', ')}`,
    `Switch again, or keep them in a clone (\`tidemark clone ${green} NEW\`) and add --force.`,
  );
}

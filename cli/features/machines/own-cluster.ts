/** Gives all commands on a machine the addresses and keys of its cluster. */
import { orElse } from '../../../src/base/errors.ts';
import type { CliContext, OwnCluster } from '../../terminal/context.ts';
import { backupAccess, signingVariables } from './own-keys.ts';
import { isOwnCluster, ownClusterTarget } from './own-target.ts';
import { findMachine } from './this-machine.ts';

export function ownCluster(context: CliContext): OwnCluster {
  return {
    target: (urls, token) => ownClusterTarget(context, urls, token),
    signingVariables: (urls) => (isOwnCluster(context, urls) ? signingVariables(context) : {}),
    storeAccess: () => backupAccess(context),
    explainOutage: () => agentFindings(context),
  };
}

/** While no compute node responds, the agent of this machine still knows why. */
async function agentFindings(context: CliContext): Promise<readonly string[]> {
  const own = findMachine(context);
  if (own === null) return [];
  const { OwnAgent } = await import('./tasks/own-agent.ts');
  const { findingLines } = await import('./status.ts');
  const report = await Promise.try(() => new OwnAgent(own).report()).catch(orElse(null));
  return report === null ? [] : findingLines(report, context.style);
}

/**
 * Starts a cluster for a suite that inspects or disrupts it. If --url was given, throws UNSUPPORTED with
 * `why` as the message.
 */
import { TidemarkError } from '../src/base/errors.ts';
import type { WsTarget } from './drivers/ws.ts';
import type { ClusterOptions, OwnCluster, SuiteContext } from './suite.ts';

export async function ownCluster(
  context: SuiteContext,
  why: string,
  options: Omit<ClusterOptions, 'withoutCompute'> = {},
): Promise<{ readonly own: OwnCluster; readonly target: WsTarget }> {
  const { own, target } = await context.cluster(options);
  if (own === null || target === null) throw notOurs(why);
  return { own, target };
}

/** Like `ownCluster`, but for a suite that starts its own compute node. */
export async function ownStorageNodes(
  context: SuiteContext,
  why: string,
  options: Pick<ClusterOptions, 'isApart' | 'storageProcesses'> = {},
): Promise<OwnCluster> {
  const { own } = await context.cluster({ ...options, withoutCompute: true });
  if (own === null) throw notOurs(why);
  return own;
}

export function notOurs(why: string): TidemarkError {
  return new TidemarkError('UNSUPPORTED', why, {
    nextStep: 'Omit --url, so that the benchmark starts its own cluster.',
  });
}

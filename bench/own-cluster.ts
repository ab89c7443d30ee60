/** Starts clusters for the suites that configure, inspect or disrupt them, and so cannot use the one at --url. */
import { DEFAULT_STORAGE_PROCESSES } from '../client/local-cluster/storage-processes.ts';
import { TidemarkError } from '../src/base/errors.ts';
import { AdminDriver } from './drivers/admin.ts';
import type { WsTarget } from './drivers/ws.ts';
import type { ClusterOptions, OwnCluster, SuiteContext } from './suite.ts';

/** As in `tidemark up`, the two storage nodes of a zone share a process. */
export const LIKE_UP: ClusterOptions = { storageProcesses: DEFAULT_STORAGE_PROCESSES };

/** With --url, it throws UNSUPPORTED with `why` as the message. */
export async function ownCluster(
  context: SuiteContext,
  why: string,
  options: ClusterOptions = {},
): Promise<{ readonly own: OwnCluster; readonly target: WsTarget; readonly admin: AdminDriver }> {
  const { own, target } = await context.startCluster(options);
  if (own === null) throw notOurs(why);
  const admin = new AdminDriver(target);
  context.closeLater(() => admin.close());
  return { own, target, admin };
}

export function notOurs(why: string): TidemarkError {
  return new TidemarkError('UNSUPPORTED', why, {
    nextStep: 'Omit --url, so that the benchmark starts its own cluster.',
  });
}

/**
 * Opens the available ways of connecting to the suite's cluster. A cluster at --url cannot be opened in
 * process, so a suite that asks only for that gets WebSocket instead.
 */

import { warmUp } from '../contest.ts';
import type { BenchCluster, SuiteContext } from '../suite.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';
import { httpWay } from './http.ts';
import { inProcessWay } from './in-process.ts';
import { libsqlWay } from './libsql.ts';
import type { SqlWay } from './way.ts';
import { wsWay } from './ws.ts';

export const WAYS = ['in process', 'WebSocket', 'HTTP', '@libsql/client'] as const;
type WayName = (typeof WAYS)[number];

const WARM_UP = updates('bench_warm_up', 1_000);
const WARM_UP_CLIENTS = 64;

export async function openWays(
  context: SuiteContext,
  names: readonly WayName[] = WAYS,
): Promise<readonly SqlWay[]> {
  const cluster = await context.cluster();
  const ways: SqlWay[] = [];
  const possible = cluster.own === null ? names.filter((name) => name !== 'in process') : names;
  for (const name of possible.length === 0 ? (['WebSocket'] as const) : possible) {
    const way = await openWay(name, cluster, context);
    if (way === null) continue;
    context.closeLater(() => way.close());
    if (context.isQuick) {
      await prepareWorkload(WARM_UP, way);
      await warmUp(workloadContender(WARM_UP, way), WARM_UP_CLIENTS, context);
    }
    ways.push(way);
  }
  return ways;
}

/** Returns null if this way of connecting is not available. */
async function openWay(
  name: WayName,
  { target, own }: BenchCluster,
  { say }: SuiteContext,
): Promise<SqlWay | null> {
  switch (name) {
    case 'in process':
      return own === null ? null : inProcessWay(own);
    case 'WebSocket':
      return wsWay(target);
    case 'HTTP':
      return httpWay(target);
    case '@libsql/client':
      // An installed Tidemark does not depend on this package.
      return libsqlWay(target).catch((error: NodeJS.ErrnoException) => {
        if (error.code !== 'ERR_MODULE_NOT_FOUND') throw error;
        say(`Skipping ${name}. To measure it, run \`npm install ${name}\` where Tidemark is installed.`);
        return null;
      });
  }
}

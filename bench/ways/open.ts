/**
 * Opens the available ways of connecting to the suite's cluster. A cluster at --url cannot be opened in
 * process, so a suite that asks only for that gets WebSocket instead.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import type { BenchCluster, SuiteContext } from '../suite.ts';
import { warmUp } from '../contest.ts';
import { installAdvice, isInstalled } from '../optional-package.ts';
import { httpWay } from './http.ts';
import { inProcessWay } from './in-process.ts';
import { libsqlWay } from './libsql.ts';
import type { SqlWay } from './way.ts';
import { wsWay } from './ws.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';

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
    if (name === '@libsql/client' && !isInstalled(name)) {
      context.say(`Skipping ${name}, which is not installed. ${installAdvice(name)}`);
      continue;
    }
    const way = await context.keep(name, async (lasting) => {
      const opened = await openWay(name, cluster);
      if (opened !== null) lasting.closeLater(() => opened.close());
      return opened;
    });
    if (way === null) continue;
    if (context.isQuick)
      await context.keep(`${name}, warm`, async () => {
        await prepareWorkload(WARM_UP, way);
        await warmUp(workloadContender(WARM_UP, way), WARM_UP_CLIENTS, context);
      });
    ways.push(way);
  }
  return ways;
}

/** Returns null if the cluster does not support this way of connecting. */
async function openWay(name: WayName, { target, own }: BenchCluster): Promise<SqlWay | null> {
  if (name === 'in process') return own === null ? null : inProcessWay(own.nodes);
  if (target === null) throw new TidemarkError('INTERNAL', 'the cluster has no compute node');
  switch (name) {
    case 'WebSocket':
      return wsWay(target);
    case 'HTTP':
      return httpWay(target);
    case '@libsql/client':
      return libsqlWay(target);
  }
}

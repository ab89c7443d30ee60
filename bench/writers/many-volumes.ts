/**
 * Measures the CPU time of a commit when the same clients are spread over many volumes. Commits share a boxcar
 * only within a volume, so each of them then costs more.
 */
import { contest, standingsTable, warmUp, withNotes } from '../contest.ts';
import { AdminDriver } from '../drivers/admin.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { Metered } from '../metered.ts';
import type { OwnCluster, SuiteContext, SuiteOutcome } from '../suite.ts';
import { ratio } from '../target.ts';
import type { SqlWay } from '../ways/way.ts';
import { wsWay } from '../ways/ws.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';

const CLIENTS = 64;
const VOLUMES = 16;
const UPDATES = updates('bench_volumes', 2_000);

export async function measureManyVolumes(
  context: SuiteContext,
  own: OwnCluster,
  target: WsTarget,
): Promise<SuiteOutcome> {
  const say = (text: string): void => context.say(`volumes: ${text}`);
  say('Loading data…');
  const volumes = await createVolumes(context, target);
  const contenders = [volumes.slice(0, 1), volumes].map((ways) => workloadContender(UPDATES, spread(ways)));
  for (const contender of contenders) await warmUp(contender, CLIENTS, { load: context.load, say });

  const pids = [own.pid('compute'), ...own.storagePids];
  const metered = contenders.map((contender) => new Metered(contender, pids, { countsClients: false }));
  const standings = await contest({ contenders: metered, clients: [CLIENTS], load: context.load, say });
  const cpuMs = metered.map((contender) => contender.spentMs(CLIENTS));
  const table = standingsTable('One-row updates, spread over volumes', 'commits', standings);
  const rows = table.rows.map((row, i) => [...row, cpuMs[i]?.toFixed(3) ?? '']);
  return {
    tables: [
      withNotes(
        { ...table, head: [...table.head, 'CPU ms'], rows },
        'CPU time per commit covers the compute node and the storage nodes, but not the clients.',
      ),
    ],
    targets: [
      {
        name: `CPU time per commit with ${CLIENTS} clients over ${VOLUMES} volumes, relative to one volume`,
        wanted: 3,
        is: 'at-most',
        unit: '×',
        found: ratio(cpuMs[1], cpuMs[0]),
      },
    ],
    results: { volumes: standings.map((standing, i) => ({ ...standing, processorMs: cpuMs[i] })) },
  };
}

async function createVolumes(context: SuiteContext, target: WsTarget): Promise<SqlWay[]> {
  const admin = new AdminDriver(target);
  context.closeLater(() => admin.close());
  const names = Array.from({ length: VOLUMES }, (_, i) => `writers-${i + 1}`);
  for (const name of names) await admin.json('POST', '/-/volumes', { name });
  const ways = names.map((volume) => wsWay({ ...target, volume }));
  for (const way of ways) await prepareWorkload(UPDATES, way);
  return ways;
}

/** Returns a way that connects each client to the next volume. */
function spread(volumes: readonly SqlWay[]): SqlWay {
  let connected = 0;
  return {
    name: `Tidemark, ${volumes.length} volume${volumes.length === 1 ? '' : 's'}`,
    connect: () => volumes[connected++ % volumes.length]!.connect(),
    close: async () => {},
  };
}

/** Kills a zone's storage nodes or the compute node just after a load on many volumes, and times the recovery. */
import { setTimeout as sleep } from 'node:timers/promises';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import { totalsOf } from '../../src/messages/segment-totals.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { COMPUTE_NAMES, untilBothRespond } from '../compute-pair.ts';
import { inParallel } from '../many-volumes.ts';
import { CLIENTS, tenantName } from '../tenants/tenant-cluster.ts';
import type { Part } from './part.ts';
import { statusOf, TOTALS } from './side.ts';
import { runUpdates } from './updates.ts';

export const SECONDS = 'seconds';
const POLL_MS = { process: 5, status: 100, write: 500 };
const GIVE_UP_MS = 300_000;

export function restartTurns(volumes: number): Part['prepare'] {
  return async (side, { durationMs }) => {
    await side.growTo(volumes);
    const { own } = side.cluster;
    const { az, nodes } = side.lastZone;
    return async () => {
      await runUpdates(side, { volumes, clients: CLIENTS }, durationMs);
      const backlog = totalsOf((await side.statuses(TOTALS)).at(-1)!).uncoalescedRecords;
      const pid = own.pid(az);
      process.kill(pid, 'SIGKILL');
      // The supervisor's pause grows with each kill, so it does not count.
      while (own.pid(az) === pid) await sleep(POLL_MS.process);
      const startMs = performance.now();
      for (const node of nodes) await retry(POLL_MS.status, () => requireVoting(node));
      const seconds = (performance.now() - startMs) / 1_000;
      await side.settle();
      return { [SECONDS]: seconds, 'uncoalesced records at the kill': backlog };
    };
  };
}

/** A new client connects at once, where an old one would back off. */
async function requireVoting(node: ClusterNode): Promise<void> {
  const client = new GrpcStorageNodeClient(node);
  const status = await statusOf(client, TOTALS).finally(() => client.close());
  if (status.refusal !== null || status.isRepairing === true || totalsOf(status).notVoting > 0)
    throw new Error(`storage node ${node.nodeId} does not vote after its restart`);
}

/** One client for each volume writes at the other compute node. */
export function failoverTurns(volumes: number): Part['prepare'] {
  return async (side, { durationMs }) => {
    await side.growTo(volumes);
    const { cluster } = side;
    return async () => {
      await runUpdates(side, { volumes, clients: CLIENTS }, durationMs / 2);
      const startMs = performance.now();
      process.kill(cluster.own.pid(COMPUTE_NAMES[side.owner]!), 'SIGKILL');
      side.owner = 1 - side.owner;
      let requests = 0;
      await inParallel(volumes, 0, volumes, (i) =>
        retry(POLL_MS.write, async () => {
          requests += 1;
          await cluster.client(tenantName(i), side.owner).run('INSERT INTO notes DEFAULT VALUES', []);
        }),
      );
      const seconds = (performance.now() - startMs) / 1_000;
      await untilBothRespond(cluster.own);
      await side.settle();
      return { [SECONDS]: seconds, 'failed requests': requests - volumes };
    };
  };
}

async function retry(pauseMs: number, attempt: () => Promise<void>): Promise<void> {
  for (const endMs = performance.now() + GIVE_UP_MS; ; await sleep(pauseMs)) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > endMs) throw error;
    }
  }
}

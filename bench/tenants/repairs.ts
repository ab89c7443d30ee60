/** Wipes one storage node's disk and then replaces another node, while clients write to a few of the many volumes. */
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { OperationStatus } from '../../compute-node/operations/running-operations.ts';
import { totalsOf } from '../../src/messages/segment-totals.ts';
import { whyNotVoting } from '../../src/messages/voting.ts';
import { formatNodeList } from '../../src/register/node-list.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import type { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { Histogram } from '../histogram.ts';
import { joinStorageNode } from '../joining-node.ts';
import { totalsStatusOf } from '../large/restart.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { noteCopies } from './copies.ts';
import { type TenantCluster, tenantName } from './tenant-cluster.ts';

const WRITERS = 4;
const WRITE_PAUSE_MS = 200;
const POLL_MS = 1_000;
const PROGRESS_MS = 10_000;
const REPAIR_TIMEOUT_MS = 30 * 60_000;

interface RepairCost {
  readonly seconds: number;
  readonly commits: Histogram;
  failed: number;
  lost: number;
}

export async function repairs(context: SuiteContext, cluster: TenantCluster): Promise<SuiteOutcome> {
  const { own, target, admin, size } = cluster;
  const [leaving, ...staying] = own.nodes as [ClusterNode, ...ClusterNode[]];
  const countBadCopies = await noteCopies(cluster, leaving);
  const wipe = await whileWriting(target, () => wipeDisk(context, cluster, staying.at(-1)!));
  const taker = await joinStorageNode(context, own, leaving.az);
  await admin.json('POST', '/-/nodes', { node: formatNodeList([taker]) });
  const replacement = await whileWriting(target, () => replaceNode(context, admin, leaving, taker));
  context.say('Checking every copy of every volume…');
  const bad = await Promise.all([taker, ...staying].map(countBadCopies));
  const badCopies = bad.reduce((sum, count) => sum + count, 0);
  const row = (name: string, { seconds, commits }: RepairCost): readonly string[] => [
    name,
    ...[seconds, commits.count, commits.percentileMs(0.5), commits.percentileMs(0.99), commits.maxMs].map(
      (n) => n.toFixed(0),
    ),
  ];
  return {
    tables: [
      {
        title: `Repairs with ${size} volumes, ${WRITERS} of them written`,
        head: ['', 'seconds', 'commits', 'p50 ms', 'p99 ms', 'max ms'],
        rows: [row('a disk is wiped', wipe), row('a node is replaced', replacement)],
      },
    ],
    targets: [
      atMost(`missing or wrong copies, of ${bad.length * size}`, 0, '', badCopies),
      atMost('writes that failed during the repairs', 0, '', wipe.failed + replacement.failed),
      atMost('acknowledged writes that were lost', 0, '', wipe.lost + replacement.lost),
    ],
    results: { wipeSeconds: wipe.seconds, replaceSeconds: replacement.seconds, badCopies },
  };
}

async function wipeDisk(
  context: SuiteContext,
  { own, size }: TenantCluster,
  node: ClusterNode,
): Promise<void> {
  const pid = own.pid(node.nodeId);
  process.kill(pid, 'SIGKILL');
  renameSync(join(own.directory, 'nodes', node.nodeId), join(own.directory, 'wiped'));
  for (let waitedMs = 0; waitedMs < REPAIR_TIMEOUT_MS; waitedMs += POLL_MS) {
    await sleep(POLL_MS);
    const status = await totalsStatusOf(node).catch(() => null);
    const why = status === null ? 'it does not respond' : whyNotVoting(status);
    if (status !== null && why === null && totalsOf(status).segments > size) return;
    if (waitedMs % PROGRESS_MS === 0)
      context.say(`${node.nodeId} has lost its disk: ${why ?? 'it lacks segments'}…`);
  }
  throw new Error(`${node.nodeId} did not recover from the loss of its disk`);
}

async function replaceNode(
  context: SuiteContext,
  admin: AdminDriver,
  leaving: ClusterNode,
  taker: ClusterNode,
): Promise<void> {
  const report = async (): Promise<void> => {
    const { operations } = await admin.json<{ operations: OperationStatus[] }>('GET', '/-/operations');
    context.say(`Replacing ${leaving.nodeId}: ${operations[0]?.done} of ${operations[0]?.total} segments…`);
  };
  const timer = setInterval(() => report().catch(() => undefined), PROGRESS_MS);
  await admin
    .events(`/-/nodes/${leaving.nodeId}/replace`, { by: taker.nodeId })
    .finally(() => clearInterval(timer));
}

async function whileWriting(target: WsTarget, repair: () => Promise<void>): Promise<RepairCost> {
  const found = { commits: new Histogram(), failed: 0, lost: 0 };
  let isOver = false;
  const write = async (client: WsConnection): Promise<void> => {
    const acknowledged: number[] = [];
    for (let id = 1; !isOver; id += 1) {
      const sentMs = performance.now();
      try {
        await client.execute(`INSERT INTO notes VALUES (${id})`);
        acknowledged.push(id);
        found.commits.recordMs(performance.now() - sentMs);
      } catch {
        found.failed += 1;
      }
      await sleep(WRITE_PAUSE_MS);
    }
    const stored = new Set(
      (await client.execute('DELETE FROM notes RETURNING id')).map(([id]) => Number(id?.value)),
    );
    found.lost += acknowledged.filter((id) => !stored.has(id)).length;
  };
  const timed = async (): Promise<number> => {
    const startMs = performance.now();
    await repair().finally(() => {
      isOver = true;
    });
    return (performance.now() - startMs) / 1_000;
  };
  const clients = await Promise.all(
    Array.from({ length: WRITERS }, (_, i) => WsConnection.open({ ...target, volume: tenantName(i) })),
  );
  try {
    for (const client of clients) await client.execute('SELECT 1');
    const [seconds] = await Promise.all([timed(), ...clients.map(write)]);
    return { ...found, seconds };
  } finally {
    for (const client of clients) client.close();
  }
}

/** Restarts storage nodes, and measures the time from the start of a new process to its first vote. */
import { setTimeout as sleep } from 'node:timers/promises';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import type { StatusReply } from '../../src/messages/status.ts';
import { whyNotVoting } from '../../src/messages/voting.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { untilAtRest } from '../process-io.ts';
import type { OwnCluster } from '../suite.ts';
import { atMost, ratio, type Target } from '../target.ts';

const POLL_MS = 20;
/** Each question opens a connection, which takes CPU time from the node that is starting. */
const VOTE_POLL_MS = 100;
const STATUS_TIMEOUT_MS = 2_000;

export async function timeRestart(own: OwnCluster, node: ClusterNode): Promise<number> {
  await untilAtRest(own.storagePids);
  const before = own.pid(node.nodeId);
  process.kill(before, 'SIGTERM');
  while (own.pid(node.nodeId) === before) await sleep(POLL_MS);
  const startMs = performance.now();
  await untilVoting(node);
  return performance.now() - startMs;
}

export function startTarget(
  size: string,
  wanted: number,
  starts: Record<'emptyMs' | 'fullMs', number>,
): Target {
  const name = `a storage node's start to its first vote at ${size}, relative to an empty store`;
  return atMost(name, wanted, '×', ratio(starts.fullMs, starts.emptyMs));
}

/** Stops all storage processes at once, and resolves when their successors vote. */
export async function restartStorage(own: OwnCluster): Promise<void> {
  const before = own.storagePids;
  for (const pid of before) process.kill(pid, 'SIGTERM');
  while (own.storagePids.some((pid) => before.includes(pid))) await sleep(POLL_MS);
  for (const node of own.nodes) await untilVoting(node);
}

export async function untilVoting(node: ClusterNode): Promise<void> {
  while (!(await isVoting(node))) await sleep(VOTE_POLL_MS);
}

function isVoting(node: ClusterNode): Promise<boolean> {
  return totalsStatusOf(node).then(
    (status) => whyNotVoting(status) === null,
    () => false,
  );
}

/** Each attempt has its own client, because a client waits longer after every failed connection. */
export async function totalsStatusOf({ address }: ClusterNode): Promise<StatusReply> {
  const client = new GrpcStorageNodeClient({ address });
  try {
    return await client.call('status', { clusterId: '', onlyTotals: true }, { timeoutMs: STATUS_TIMEOUT_MS });
  } finally {
    client.close();
  }
}

/** Wipes a storage node's disk, and waits until the node votes again with all its segments. */
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import { totalsOf } from '../../src/messages/segment-totals.ts';
import type { StatusReply } from '../../src/messages/status.ts';
import { whyNotVoting } from '../../src/messages/voting.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import type { OwnCluster } from '../suite.ts';

const POLL_MS = 200;
const STATUS_TIMEOUT_MS = 2_000;
const TIMEOUT_MS = 60 * 60_000;

interface WipedNode {
  readonly node: ClusterNode;
  readonly segments: number;
}

/** Resolves when the node's process starts again. */
export async function wipeLastNode(own: OwnCluster): Promise<WipedNode> {
  const [node, pid] = [own.nodes.at(-1)!, own.storagePids.at(-1)!];
  const { segments } = totalsOf(await statusOf(node));
  const wiped = join(own.directory, 'wiped');
  process.kill(pid, 'SIGKILL');
  renameSync(join(own.directory, 'nodes', node.nodeId), wiped);
  rmSync(wiped, { recursive: true, maxRetries: 5 });
  while (own.storagePids.includes(pid)) await sleep(5);
  return { node, segments };
}

export async function untilRefilled({ node, segments }: WipedNode): Promise<void> {
  for (const untilMs = performance.now() + TIMEOUT_MS; performance.now() < untilMs; await sleep(POLL_MS)) {
    const status = await statusOf(node).catch(() => null);
    if (status !== null && whyNotVoting(status) === null && totalsOf(status).segments >= segments) return;
  }
  throw new Error(`${node.nodeId} did not recover from the loss of its disk`);
}

/** Each attempt has its own client, because a client waits longer after every failed connection. */
async function statusOf({ address }: ClusterNode): Promise<StatusReply> {
  const client = new GrpcStorageNodeClient({ address });
  try {
    return await client.call('status', { clusterId: '', onlyTotals: true }, { timeoutMs: STATUS_TIMEOUT_MS });
  } finally {
    client.close();
  }
}

/** Asks a machine's own nodes whether they do their full share, which the next restart of another machine relies on. */
import type { AdminClient } from '../../../client/remote/admin.ts';
import { GrpcStorageNodeClient } from '../../../src/adapters/grpc/client.ts';
import type { Tls } from '../../../src/adapters/tls/tls.ts';
import { closing } from '../../../src/base/cleanup.ts';
import { unlessThrown } from '../../../src/base/errors.ts';
import { whyNotVoting } from '../../../src/messages/voting.ts';
import type { ClusterNode } from '../../../src/register/values.ts';

export const READINESS_TIMEOUT_MS = 3_000;

/** Returns null if the storage node counts in all its quorums. */
export async function storageProblem({ nodeId, address }: ClusterNode, tls: Tls): Promise<string | null> {
  using client = closing(new GrpcStorageNodeClient({ address }, undefined, tls));
  try {
    const request = { clusterId: '', onlyTotals: true };
    const why = whyNotVoting(await client.call('status', request, { timeoutMs: READINESS_TIMEOUT_MS }));
    return why === null ? null : `${nodeId} does not vote yet: ${why}`;
  } catch (error) {
    return `${nodeId} does not serve: ${(error as Error).message}`;
  }
}

/** Returns null if the compute node takes requests. */
export async function computeProblem(admin: AdminClient): Promise<string | null> {
  const response = await admin.answers('/readyz').catch(() => null);
  if (response === null) return 'its compute node does not respond';
  if (response.ok) return null;
  return `its compute node is not ready: ${unlessThrown(() => JSON.parse(response.body).reason, response.status)}`;
}

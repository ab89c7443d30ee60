/** Asks storage nodes directly. A compute node's status report may repeat the previous response of a slow node. */
import { GrpcStorageNodeClient } from '../../../src/adapters/grpc/client.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { StatusReply } from '../../../src/messages/status.ts';

/** This only ends a hang. */
const CALL = { timeoutMs: 30_000 };

export function storageStatus(nodeId: string, address: string): Promise<StatusReply> {
  const client = new GrpcStorageNodeClient({ nodeId: nodeId as NodeId, address });
  return client.call('status', { clusterId: '' }, CALL).finally(() => client.close());
}

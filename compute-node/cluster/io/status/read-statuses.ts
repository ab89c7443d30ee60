import { ignoring } from '../../../../src/base/errors.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import type { StatusReply, StatusRequest } from '../../../../src/messages/status.ts';
import type { StorageNodeClients } from '../registers.ts';

const STATUS_TIMEOUT_MS = 1_500;

export type Statuses = ReadonlyMap<NodeId, StatusReply>;

/** Asks the storage nodes at once. Returns the statuses of those that respond in time and do not refuse. */
export async function readStatuses(
  clients: StorageNodeClients,
  nodes: readonly (NodeId | { readonly nodeId: NodeId })[],
  request: StatusRequest,
  timeoutMs = STATUS_TIMEOUT_MS,
): Promise<Statuses> {
  const statuses = new Map<NodeId, StatusReply>();
  await Promise.all(
    nodes.map(async (node) => {
      const nodeId = typeof node === 'string' ? node : node.nodeId;
      const status = await clients.get(nodeId)?.call('status', request, { timeoutMs }).catch(ignoring());
      if (status?.refusal === null) statuses.set(nodeId, status);
    }),
  );
  return statuses;
}

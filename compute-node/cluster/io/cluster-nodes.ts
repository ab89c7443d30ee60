/**
 * Edits the cluster register's lists of member nodes and draining nodes. Each change is an idempotent
 * compare-and-set.
 */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { type StorageNodeClient, WrongNodeError } from '../../../src/messages/transport.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { ClusterNode, ClusterValue } from '../../../src/register/values.ts';
import { NO_VOLUME } from '../../../src/messages/status.ts';
import { bootstrapSix, sameNodes, zoneOf } from '../placement.ts';
import type { ClusterView } from './cluster-view.ts';

const STATUS_TIMEOUT_MS = 2_000;

/**
 * Adds a running node, or returns a draining one to service. Rejects with UNAVAILABLE (no response),
 * WRONG_CLUSTER or BAD_REQUEST (another node responds at the address, or the id or address is taken).
 */
export async function addNode(
  view: ClusterView,
  node: ClusterNode,
  client: StorageNodeClient,
): Promise<ClusterValue> {
  await checkResponses(view.value, node, client);
  return view.change((cluster) => {
    checkIsFree(cluster, node);
    const known = cluster.nodes.find(({ nodeId }) => nodeId === node.nodeId);
    const isSame = known?.address === node.address && !cluster.draining.includes(node.nodeId);
    if (isSame) return null;
    const nodes = known === undefined ? [...cluster.nodes, node] : cluster.nodes.map(replacedBy(node));
    if (!sameNodes(bootstrapSix(nodes), bootstrapSix(cluster.nodes))) {
      throw new TidemarkError(
        'BAD_REQUEST',
        `a second node in ${node.az} would change the six nodes that store the cluster's own registers`,
        {
          nextStep: 'Add the node to another zone.',
        },
      );
    }
    return { ...cluster, nodes, draining: without(cluster.draining, node.nodeId) };
  });
}

/** Sets or clears a node's draining flag. Nothing new is placed on a draining node. */
export function markDraining(view: ClusterView, nodeId: NodeId, isDraining: boolean): Promise<ClusterValue> {
  zoneOf(view.value.nodes, nodeId);
  return view.change((cluster) => {
    zoneOf(cluster.nodes, nodeId);
    if (cluster.draining.includes(nodeId) === isDraining) return null;
    const others = without(cluster.draining, nodeId);
    return { ...cluster, draining: isDraining ? [...others, nodeId] : others };
  });
}

/** Returns true if the node stores the cluster's own registers, which never move. */
export function isBootstrap({ nodes }: ClusterValue, nodeId: NodeId): boolean {
  return bootstrapSix(nodes).includes(nodeId);
}

async function checkResponses(
  { clusterId, nodes }: ClusterValue,
  { nodeId, az, address }: ClusterNode,
  client: StorageNodeClient,
): Promise<void> {
  const isAnother = (found: string): TidemarkError =>
    new TidemarkError('BAD_REQUEST', `the storage node at ${address} is ${found}`, {
      nextStep: 'Specify the node id and zone that the node was started with.',
    });
  const status = await client
    .call('status', { clusterId: '', onlyVolume: NO_VOLUME }, { timeoutMs: STATUS_TIMEOUT_MS })
    .catch((cause: unknown) => {
      if (isTidemarkError(cause, 'WRONG_FORMAT')) throw cause;
      if (cause instanceof WrongNodeError) {
        const known = nodes.find((other) => other.nodeId === cause.found);
        throw isAnother(known === undefined ? cause.found : `${known.nodeId} in ${known.az}`);
      }
      throw new TidemarkError('UNAVAILABLE', `no storage node responds at ${address}`, {
        nextStep: `Start it first: tidemark storage-node --node-id ${nodeId} --az ${az} …, then add it.`,
        cause,
      });
    });
  if (status.nodeId !== nodeId || status.az !== az) throw isAnother(`${status.nodeId} in ${status.az}`);
  if (status.clusterId !== '' && status.clusterId !== clusterId) {
    throw new TidemarkError('WRONG_CLUSTER', `${nodeId} belongs to cluster ${status.clusterId}`, {
      nextStep: 'Start it with an empty data directory to add it to this cluster.',
    });
  }
}

function checkIsFree(cluster: ClusterValue, { nodeId, az, address }: ClusterNode): void {
  const sameId = cluster.nodes.find((known) => known.nodeId === nodeId);
  if (sameId !== undefined && sameId.az !== az) {
    throw new TidemarkError('BAD_REQUEST', `${nodeId} already exists in ${sameId.az}`, {
      nextStep: 'Give the new node a unique id.',
    });
  }
  const sameAddress = cluster.nodes.find((known) => known.address === address && known.nodeId !== nodeId);
  if (sameAddress !== undefined) {
    throw new TidemarkError('BAD_REQUEST', `${address} is the address of ${sameAddress.nodeId}`, {
      nextStep: 'Give every storage node a unique address.',
    });
  }
}

function replacedBy(node: ClusterNode): (known: ClusterNode) => ClusterNode {
  return (known) => (known.nodeId === node.nodeId ? node : known);
}

function without(nodes: readonly NodeId[], node: NodeId): readonly NodeId[] {
  return nodes.filter((other) => other !== node);
}

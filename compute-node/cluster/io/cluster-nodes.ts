/** Edits the cluster register's lists of storage nodes and their states. Each change is an idempotent compare-and-set. */
import { closing } from '../../../src/base/cleanup.ts';
import { badRequest, isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { OtherClusterError } from '../../../src/level/process-level.ts';
import { type StorageNodeClient, WrongNodeError } from '../../../src/messages/transport.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { ClusterNode, ClusterValue, MetadataPlace } from '../../../src/register/values.ts';
import { NO_VOLUME, type StatusReply } from '../../../src/messages/status.ts';
import { isLost, isOutOfService, isVacated } from '../../../src/register/node-states.ts';
import { bootstrapSix, sameNodes, zoneOf } from '../placement.ts';
import type { ClusterView } from './cluster-view.ts';

const STATUS_TIMEOUT_MS = 2_000;
/** A node that was lost counts as having returned for this long. */
const RETURNED_MICROS = 3_600_000_000;

type Connect = (node: ClusterNode) => StorageNodeClient;

/**
 * Adds a running node, or returns a draining, lost or removed one to service. Rejects with UNAVAILABLE (no response),
 * WRONG_CLUSTER or BAD_REQUEST (another node responds at the address, or the id or address is taken).
 */
export async function addNode(view: ClusterView, node: ClusterNode, connect: Connect): Promise<ClusterValue> {
  await checkResponses(view.value, node, connect);
  const displaced = await findDisplaced(view.value, node, connect);
  return view.change((before) => {
    const cluster = {
      ...before,
      nodes: displaced.reduce((all, one) => all.map(replacedBy(one)), before.nodes),
    };
    checkIsFree(cluster, node);
    for (const one of displaced) checkIsFree({ ...cluster, nodes: cluster.nodes.map(replacedBy(node)) }, one);
    const known = cluster.nodes.find(({ nodeId }) => nodeId === node.nodeId);
    const isSame = known?.address === node.address && !isOutOfService(cluster, node.nodeId);
    if (isSame) return null;
    const nodes = known === undefined ? [...cluster.nodes, node] : cluster.nodes.map(replacedBy(node));
    if (cluster.metadata === undefined && !sameNodes(bootstrapSix(nodes), bootstrapSix(cluster.nodes))) {
      throw badRequest(
        `a second node in ${node.az} would change the six nodes that store the cluster's own registers`,
        { nextStep: 'Add the node to another zone.' },
      );
    }
    const removed = (cluster.removed ?? []).filter(({ nodeId }) => nodeId !== node.nodeId);
    return { ...withoutStates(cluster, node.nodeId), nodes, removed };
  });
}

/** Sets or clears a node's draining flag. Nothing new is placed on a draining node. */
export function markDraining(view: ClusterView, nodeId: NodeId, isDraining: boolean): Promise<ClusterValue> {
  zoneOf(view.value.nodes, nodeId);
  return view.change((cluster) => {
    zoneOf(cluster.nodes, nodeId);
    if (cluster.draining.includes(nodeId) === isDraining) return null;
    const others = without(cluster.draining, nodeId);
    if (isDraining) return { ...cluster, draining: [...others, nodeId] };
    return {
      ...cluster,
      draining: others,
      vacated: isLost(cluster, nodeId) ? (cluster.vacated ?? []) : without(cluster.vacated, nodeId),
    };
  });
}

/** Declares nodes lost or returned, and ends the state of those that returned long ago. */
export async function markSilence(
  view: ClusterView,
  verdict: Record<'lost' | 'returned', readonly NodeId[]>,
  nowMicros: number,
): Promise<ClusterValue> {
  const change = (cluster: ClusterValue): ClusterValue | null => {
    const lost = verdict.lost.filter((node) => isListed(cluster, node) && !isLost(cluster, node));
    const back = verdict.returned.filter((node) => isLost(cluster, node));
    const { returned: before = [], vacated = [] } = cluster;
    const recent = before.filter(
      ({ nodeId, atMicros }) => nowMicros - atMicros < RETURNED_MICROS && !lost.includes(nodeId),
    );
    if (lost.length + back.length === 0 && recent.length === before.length) return null;
    return {
      ...cluster,
      lost: [...(cluster.lost ?? []).filter((node) => !back.includes(node)), ...lost],
      returned: [...recent, ...back.map((nodeId) => ({ nodeId, atMicros: Math.floor(nowMicros) }))],
      vacated: vacated.filter((node) => !back.includes(node) || cluster.draining.includes(node)),
    };
  };
  return change(view.value) === null ? view.value : view.change(change);
}

/** Notes whether anything is left on the node. `surveyed` is the value under which it was found to be empty. */
export function markVacated(
  view: ClusterView,
  nodeId: NodeId,
  isEmpty: boolean,
  surveyed: ClusterValue = view.value,
): Promise<ClusterValue> {
  return view.change((cluster) => {
    if (isVacated(cluster, nodeId) === isEmpty) return null;
    if (!isEmpty) return { ...cluster, vacated: without(cluster.vacated, nodeId) };
    const mayBeUsed =
      !isOutOfService(surveyed, nodeId) ||
      !isOutOfService(cluster, nodeId) ||
      isMetadataNode(cluster, nodeId);
    return mayBeUsed ? null : { ...cluster, vacated: [...(cluster.vacated ?? []), nodeId] };
  });
}

/** Takes a vacated node off the list. Rejects with CHANGE_UNDER_WAY if it has been put to use again. */
export async function removeNode(view: ClusterView, nodeId: NodeId): Promise<void> {
  const after = await view.change((cluster) => {
    const node = cluster.nodes.find((known) => known.nodeId === nodeId);
    if (node === undefined || !isVacated(cluster, nodeId)) return null;
    const nodes = cluster.nodes.filter((other) => other !== node);
    return { ...withoutStates(cluster, nodeId), nodes, removed: [...(cluster.removed ?? []), node] };
  });
  if (!isListed(after, nodeId)) return;
  throw new TidemarkError('CHANGE_UNDER_WAY', `${nodeId} was put to use again while it was being removed`, {
    nextStep: `Run \`tidemark node drain ${nodeId}\`, then retry.`,
  });
}

/** The seats have their nodes' current addresses. */
export function metadataPlaceOf({ clusterId, nodes, metadata }: ClusterValue): MetadataPlace {
  const seats =
    metadata?.seats ?? bootstrapSix(nodes).map((nodeId) => ({ nodeId, az: '', address: '', since: 0 }));
  return {
    clusterId,
    generation: metadata?.generation ?? 0,
    seats: seats.map((seat) => ({ ...seat, ...nodes.find(({ nodeId }) => nodeId === seat.nodeId) })),
  };
}

export function isMetadataNode(cluster: ClusterValue, node: NodeId): boolean {
  return metadataPlaceOf(cluster).seats.some(({ nodeId }) => nodeId === node);
}

function isListed({ nodes }: ClusterValue, node: NodeId): boolean {
  return nodes.some(({ nodeId }) => nodeId === node);
}

function withoutStates(cluster: ClusterValue, node: NodeId): ClusterValue {
  return {
    ...cluster,
    draining: without(cluster.draining, node),
    lost: without(cluster.lost, node),
    vacated: without(cluster.vacated, node),
    returned: (cluster.returned ?? []).filter(({ nodeId }) => nodeId !== node),
  };
}

/**
 * If nodes have exchanged addresses, none can be recorded before the others. Returns those others with their new addresses,
 * which are found by asking who responds at the address that each one has left.
 */
async function findDisplaced(
  cluster: ClusterValue,
  node: ClusterNode,
  connect: Connect,
): Promise<readonly ClusterNode[]> {
  const recorded = (id: string | null) => cluster.nodes.find(({ nodeId }) => nodeId === id);
  const displaced: ClusterNode[] = [];
  let last = recorded(node.nodeId);
  if (!cluster.nodes.some((other) => other.address === node.address && other !== last)) return [];
  while (last !== undefined && displaced.length < cluster.nodes.length) {
    const found = await statusOf(last, connect).then(
      () => null,
      (error: unknown) => (error instanceof WrongNodeError ? error.found : null),
    );
    const next = recorded(found);
    if (next === undefined) break;
    const moved = { ...next, address: last.address };
    await checkResponses(cluster, moved, connect);
    displaced.push(moved);
    if (next.address === node.address) return displaced;
    last = next;
  }
  return [];
}

async function statusOf(node: ClusterNode, connect: Connect): Promise<StatusReply> {
  using client = closing(connect(node));
  return await client.call(
    'status',
    { clusterId: '', onlyVolume: NO_VOLUME },
    { timeoutMs: STATUS_TIMEOUT_MS },
  );
}

async function checkResponses(
  { clusterId, nodes }: ClusterValue,
  { nodeId, az, address }: ClusterNode,
  connect: Connect,
): Promise<void> {
  const isAnother = (found: string): TidemarkError =>
    badRequest(`the storage node at ${address} is ${found}`, {
      nextStep: 'Specify the node id and zone that the node was started with.',
    });
  const status = await statusOf({ nodeId, az, address }, connect).catch((cause: unknown) => {
    if (isTidemarkError(cause, 'WRONG_FORMAT') || cause instanceof OtherClusterError) throw cause;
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
    throw badRequest(`${nodeId} already exists in ${sameId.az}`, {
      nextStep: 'Give the new node a unique id.',
    });
  }
  const sameAddress = cluster.nodes.find((known) => known.address === address && known.nodeId !== nodeId);
  if (sameAddress !== undefined) {
    throw badRequest(`${address} is the address of ${sameAddress.nodeId}`, {
      nextStep: `If ${sameAddress.nodeId} has moved, add it with its new address first. If it is gone, drain and remove it.`,
    });
  }
}

function replacedBy(node: ClusterNode): (known: ClusterNode) => ClusterNode {
  return (known) => (known.nodeId === node.nodeId ? node : known);
}

function without(nodes: readonly NodeId[] | undefined, node: NodeId): readonly NodeId[] {
  return nodes?.filter((other) => other !== node) ?? [];
}

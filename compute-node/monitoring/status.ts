/** A compute node's status report: its volumes, and the current response of every storage node. */
import { type StartProgress, startProgressOf } from '../../src/adapters/grpc/starting-server.ts';
import { within } from '../../src/adapters/within.ts';
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { Vote } from '../../src/messages/crash-vector.ts';
import type { StatusReply } from '../../src/messages/status.ts';
import type { StorageNodeClient } from '../../src/messages/transport.ts';
import { isGone, isLost, isVacated, type NodeLists } from '../../src/register/node-states.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import type { VolumeDirectory } from '../cluster/io/directory.ts';
import type { StorageNodeClients } from '../cluster/io/registers.ts';
import { statusWithAllSegments } from '../cluster/io/status/all-segments.ts';
import type { LevelReport } from '../cluster/level-report.ts';
import type { EngineStatus } from '../engine/api.ts';
import { DatabaseSizes } from '../timelines/listing/sizes.ts';
import type { ComputeContext } from '../timelines/context.ts';
import type { VolumeLogStatus } from '../log/volume-log.ts';
import type { StaleCache } from './stale-cache.ts';
import type { OpenedVolume } from '../volumes/registry.ts';

export interface ComputeNodeStatus {
  readonly clusterId: string;
  readonly level: LevelReport;
  /** False if the volumes could not be listed, so that only those that are open on this node are known. */
  readonly isComplete: boolean;
  readonly nodes: readonly StorageNodeStatus[];
  readonly volumes: readonly {
    readonly name: string;
    readonly open: boolean;
    readonly status: VolumeLogStatus | null;
    readonly engine: EngineStatus | null;
  }[];
}

export interface StorageNodeStatus extends ClusterNode {
  readonly reachable: boolean;
  readonly error: string | null;
  /** Set while the node is loading its store and cannot serve other requests yet. */
  readonly starting: StartProgress | null;
  readonly status: StatusReply | null;
  /** See NodeSummary. A node that has both marks is not asked. */
  readonly lost?: true;
  readonly vacated?: true;
}

export const STATUS_TIMEOUT_MS = 1_500;

/** Reads the status. Without a quorum it lists only the volumes that are open here. */
export async function readStatus(
  directory: VolumeDirectory,
  clients: StorageNodeClients,
  openVolumes: readonly OpenedVolume[],
  cache: StaleCache,
): Promise<ComputeNodeStatus> {
  const opened = new Map(openVolumes.map((volume) => [volume.name, volume]));
  const { clusterId } = directory.cluster;
  const [nodes, listed] = await Promise.all([
    queryStorageNodes(directory.cluster, (node) =>
      cache.get(`storage ${node.nodeId}`, () =>
        queryStorageNode(clients, node, (client) => statusWithAllSegments(client, '', STATUS_TIMEOUT_MS)),
      ),
    ),
    cache.get('volumes', () => directory.list().catch(() => null)),
  ]);
  const names = listed?.map(({ name }) => name) ?? [...opened.keys()];
  return {
    clusterId,
    level: directory.level.reportBy(new Map(nodes.map(({ nodeId, status }) => [nodeId, status]))),
    nodes,
    isComplete: listed !== null,
    volumes: names.map((name) => volumeStatus(name, opened.get(name))),
  };
}

export function volumeStatus(
  name: string,
  opened: OpenedVolume | undefined,
): ComputeNodeStatus['volumes'][number] {
  return {
    name,
    open: opened !== undefined,
    status: opened?.log.status() ?? null,
    engine: opened?.engine.status() ?? null,
  };
}

/**
 * An engine learns its database's size from its first statement, so it has none after an opening or a backtrack. This
 * reads those sizes from storage. One that does not arrive in time stays 0.
 */
export function withSizes(
  context: ComputeContext,
  volumes: ComputeNodeStatus['volumes'],
): Promise<ComputeNodeStatus['volumes']> {
  const sizes = new DatabaseSizes(context);
  return Promise.all(
    volumes.map(async (volume) => {
      const log = context.volumes.stateOf(volume.name).volume?.log;
      if (volume.engine?.databasePages !== 0 || log === undefined) return volume;
      const size = await within(context.timers, STATUS_TIMEOUT_MS, sizes.ofLog(log), null).catch(
        (error: unknown) => {
          if (!isTidemarkError(error)) throw error;
        },
      );
      return { ...volume, engine: { ...volume.engine, databasePages: size?.pages ?? 0 } };
    }),
  );
}

/** Calls `query` for each node that is not gone, and adds the nodes' states. */
export function queryStorageNodes(
  cluster: NodeLists,
  query: (node: ClusterNode) => Promise<StorageNodeStatus>,
): Promise<readonly StorageNodeStatus[]> {
  const unasked = {
    reachable: false,
    error: 'it is lost, and its copies have been replaced',
    starting: null,
    status: null,
  };
  return Promise.all(
    cluster.nodes.map(
      async (node): Promise<StorageNodeStatus> => ({
        ...(isGone(cluster, node.nodeId) ? { ...node, ...unasked } : await query(node)),
        ...(isLost(cluster, node.nodeId) && { lost: true }),
        ...(isVacated(cluster, node.nodeId) && { vacated: true }),
      }),
    ),
  );
}

/** Asks every storage node for its totals, and for at most `maxSegments` of its unhealthy segments. */
export function queryTotals(
  cluster: NodeLists,
  clients: StorageNodeClients,
  maxSegments: number,
): Promise<readonly StorageNodeStatus[]> {
  const request = { clusterId: '', onlyTotals: true, maxSegments };
  return queryStorageNodes(cluster, (node) =>
    queryStorageNode(clients, node, (client) =>
      client.call('status', request, { timeoutMs: STATUS_TIMEOUT_MS }),
    ),
  );
}

async function queryStorageNode(
  clients: StorageNodeClients,
  { nodeId, az, address }: ClusterNode,
  request: (client: StorageNodeClient) => Promise<StatusReply>,
): Promise<StorageNodeStatus> {
  try {
    const client = clients.get(nodeId);
    if (client === undefined) throw new TidemarkError('UNAVAILABLE', 'it is not connected yet');
    const status = withoutVector(await request(client));
    const error = status.refusal?.message ?? null;
    return { nodeId, az, address, reachable: true, error, starting: null, status };
  } catch (error) {
    const { message } = error as Error;
    const starting = startProgressOf(error);
    return { nodeId, az, address, reachable: false, error: message, starting, status: null };
  }
}

/** The crash vector is for quorums, so no report shows it, nor the field that the Protobuf decoder adds for it. */
function withoutVector(reply: StatusReply & Vote & { readonly _crashVector?: string }): StatusReply {
  const { crashVector: _vector, _crashVector, ...status } = reply;
  return status;
}

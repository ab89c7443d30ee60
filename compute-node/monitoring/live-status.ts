/**
 * A volume's live status, for clients that poll every second. It comes from memory, so it is fast even under
 * load or without a quorum. Only the primary has all of it; other compute nodes query the primary with a
 * short timeout.
 */
import { nodeTimers } from '../../src/adapters/timers.ts';
import { within } from '../../src/adapters/within.ts';
import { isTidemarkError, orElse } from '../../src/base/errors.ts';
import { type Lsn, NO_LSN, type NodeId } from '../../src/log/lsn.ts';
import { isVacated, type NodeLists } from '../../src/register/node-states.ts';
import { callComputeNode, type Credentials } from '../cluster/io/compute-node-request.ts';
import type { ComputeNodes } from '../cluster/io/compute-nodes.ts';
import type { VolumeDirectory } from '../cluster/io/directory.ts';
import type { VolumeLog } from '../log/volume-log.ts';
import type { WriteObstacle } from '../log/write-obstacle.ts';
import type { Peer } from '../peers/messages.ts';

/** For a client that polls every second, an incomplete response is better than a late one. */
const REQUEST_TIMEOUT_MS = 400;

export interface LiveStatus {
  readonly volume: string;
  /** The compute node that produced this status. */
  readonly computeId: string;
  /** That node's role for the volume, or null if it knows of no node that has the volume open. */
  readonly role: 'holder' | 'follower' | null;
  /** If no primary was found: the running compute nodes that could not be asked. Absent if there are none. */
  readonly unreachedPeers?: readonly string[];
  /** Present if the node that got the request does not have the volume open. Opening it needs a quorum. */
  readonly isClosedHere?: true;
  /** Present if a quorum has confirmed that no volume has this name. */
  readonly isMissing?: true;
  /** NO_LSN if the VDL is unknown. */
  readonly vdl: Lsn;
  /** The newest LSN. It equals `vdl` except on the primary, which alone knows of records not yet durable. */
  readonly headLsn: Lsn;
  readonly readLease: boolean;
  /** The reason why no write can begin, if one is known. */
  readonly obstacle:
    | (Pick<WriteObstacle, 'why' | 'nextStep'> & { readonly code: WriteObstacle['code'] | 'UNAVAILABLE' })
    | null;
  /** The primary lists the volume's storage nodes, with their lag and latency. Other compute nodes list all that are in use. */
  readonly nodes: readonly {
    readonly nodeId: string;
    readonly az: string;
    readonly connected: boolean;
    /** Present while the disk of a metadata node is hung. */
    readonly isDiskHung?: boolean;
    /** Present while the node's disk is too full for new transactions. */
    readonly isDiskFull?: boolean;
    /** Present for the metadata nodes, unless the primary made the list. No volume opens without their quorum. */
    readonly isMetadataNode?: boolean;
    readonly lagRecords: number;
    readonly ackLatencyMs: number | null;
  }[];
}

interface LiveStatusSources {
  readonly computeId: string;
  readonly cluster: NodeLists;
  readonly metadataNodes: readonly NodeId[];
  readonly isConnected: (node: NodeId) => boolean;
  /** The volume's log if this node is the primary, otherwise null. */
  readonly held: VolumeLog | null;
  /** The volume's log if this node is a read replica, otherwise null. */
  readonly replicaLog: VolumeLog | null;
  /** What stops writes apart from the log. */
  readonly otherObstacle: LiveStatus['obstacle'];
}

export function ownLiveStatus(volume: string, sources: LiveStatusSources): LiveStatus {
  const { computeId, cluster, metadataNodes, isConnected, held, replicaLog } = sources;
  if (held === null) {
    const vdl = replicaLog?.vdl ?? NO_LSN;
    return {
      volume,
      computeId,
      role: replicaLog === null ? null : 'follower',
      vdl,
      headLsn: vdl,
      readLease: false,
      obstacle: null,
      nodes: cluster.nodes
        .filter(({ nodeId }) => !isVacated(cluster, nodeId))
        .map(({ nodeId, az }) => ({
          ...{ nodeId, az, connected: isConnected(nodeId) },
          ...(metadataNodes.includes(nodeId) && { isMetadataNode: true }),
          lagRecords: 0,
          ackLatencyMs: null,
        })),
    };
  }
  const { vdl, headLsn, hasReadLease, obstacle, nodes } = held.status();
  return {
    volume,
    computeId,
    role: 'holder',
    vdl,
    headLsn,
    readLease: hasReadLease,
    obstacle: obstacle
      ? { code: obstacle.code, why: obstacle.why, nextStep: obstacle.nextStep }
      : sources.otherObstacle,
    nodes: nodes.map(({ nodeId, az, connected, lagRecords, ackLatencyMs }) => {
      return { nodeId, az, connected, lagRecords, ackLatencyMs };
    }),
  };
}

export function withDisks(
  status: LiveStatus,
  hung: ReadonlySet<string>,
  full: ReadonlyMap<string, unknown>,
): LiveStatus {
  return {
    ...status,
    nodes: status.nodes.map((node) => ({
      ...node,
      ...(hung.has(node.nodeId) && { isDiskHung: true }),
      ...(full.has(node.nodeId) && { isDiskFull: true }),
    })),
  };
}

/** Returns false unless the storage nodes confirm it in time. */
export function isMissing(directory: Pick<VolumeDirectory, 'lookup'>, name: string): Promise<boolean> {
  const found = directory.lookup(name).then(
    (volume) => volume === null,
    (error: unknown) => isTidemarkError(error, 'BAD_NAME'),
  );
  return within(nodeTimers, REQUEST_TIMEOUT_MS, found, false);
}

interface PrimarySearch {
  /** The last known primary, or null if none is known. */
  readonly primary: Peer | null;
  readonly others: Pick<ComputeNodes, 'others'>;
  readonly credentials: Credentials;
}

/** Returns the primary's status, or null if no primary responds in time. */
export async function liveStatusOfPrimary(
  volume: string,
  { primary, others, credentials }: PrimarySearch,
): Promise<LiveStatus | null> {
  const path = `/-/pulse?own=true&volume=${encodeURIComponent(volume)}`;
  const request = async (peer: Peer): Promise<LiveStatus | null> => {
    const nodeRequest = { path, body: null, credentials, timeoutMs: REQUEST_TIMEOUT_MS };
    const liveStatus = (await callComputeNode(peer, nodeRequest).catch(orElse(null))) as LiveStatus | null;
    return liveStatus?.role === 'holder' ? liveStatus : null;
  };
  const search = async (): Promise<LiveStatus | null> => {
    const known = primary === null ? null : await request(primary);
    if (known !== null) return known;
    // The list of compute nodes is in a register, which may be unreachable.
    const listed = await others.others().catch(() => []);
    const reported = await Promise.all(
      listed.map(({ incarnation, url }) => request({ computeId: incarnation, url })),
    );
    return reported.find((liveStatus) => liveStatus !== null) ?? null;
  };
  return within(nodeTimers, REQUEST_TIMEOUT_MS, search(), null);
}

/**
 * Refuses a large commit before its first record if the storage nodes' disks cannot hold it. Such a commit would
 * be abandoned, and its records would block the writes of every volume until the history window has passed.
 *
 * The size on disk is unknown beforehand, so each changed page counts in full. A node that does not report its
 * space is assumed to have enough.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { NodeId, VolumeId } from '../../../../src/log/lsn.ts';
import { diskKey, isShort, shortageText } from '../../../../src/messages/shortages.ts';
import type { DiskSpace } from '../../../../src/messages/status.ts';
import { QuorumSet } from '../../../../src/quorum/quorum-set.ts';
import { parseHostPort } from '../../../../src/register/node-list.ts';
import type { ClusterValue, PgConfig } from '../../../../src/register/values.ts';
import type { StorageNodeClients } from '../../../cluster/io/registers.ts';
import { readStatuses } from '../../../cluster/io/status/read-statuses.ts';

/** A smaller commit fits into the space that storage nodes require for any new transaction. */
const CHECKED_FROM_BYTES = 64 * MIB;
const STATUS_TIMEOUT_MS = 1_000;

interface SpanRoomOptions {
  readonly cluster: Pick<ClusterValue, 'clusterId' | 'nodes'>;
  readonly clients: StorageNodeClients;
  readonly volume: VolumeId;
  readonly pgs: readonly PgConfig[];
}

/** Rejects with DISK_FULL if a PG has no write quorum with room for its share of `pages`. */
export async function requireRoomForSpan(options: SpanRoomOptions, pages: number): Promise<void> {
  const bytes = pages * PAGE_SIZE_BYTES;
  if (bytes < CHECKED_FROM_BYTES) return;
  const quorums = options.pgs.map((pg) => QuorumSet.of(pg));
  const shareOf = (node: NodeId): number => quorums.filter((pg) => pg.has(node)).length / quorums.length;
  const disks = await readDisks(options, (node) => shareOf(node) > 0);
  const shortages = new Map<NodeId, DiskSpace>();
  for (const { nodeId, place, disk } of disks) {
    const shares = disks.reduce((sum, other) => sum + (other.place === place ? shareOf(other.nodeId) : 0), 0);
    const wanted = { ...disk, neededBytes: disk.neededBytes + Math.ceil(bytes * shares) };
    if (isShort(wanted)) shortages.set(nodeId, wanted);
  }
  if (!quorums.some((pg) => pg.isWriteBlocked((node) => shortages.has(node)))) return;
  throw new TidemarkError(
    'DISK_FULL',
    `the transaction's ${pages} changed pages do not fit, so it was rolled back: ${shortageText(shortages)}`,
    {
      nextStep:
        'Free up disk space on those nodes (see docs/operation/troubleshooting.md), or use smaller transactions.',
    },
  );
}

interface NodeDisk {
  readonly nodeId: NodeId;
  /** Equal for the nodes that share a disk, as those of `tidemark up` do. */
  readonly place: string;
  readonly disk: DiskSpace;
}

async function readDisks(
  { cluster, clients, volume }: SpanRoomOptions,
  isMember: (node: NodeId) => boolean,
): Promise<readonly NodeDisk[]> {
  const request = { clusterId: cluster.clusterId, onlyVolume: volume };
  const members = cluster.nodes.filter(({ nodeId }) => isMember(nodeId));
  const statuses = await readStatuses(clients, members, request, STATUS_TIMEOUT_MS);
  return members.flatMap(({ nodeId, address }) => {
    const disk = statuses.get(nodeId)?.disk ?? null;
    return disk === null ? [] : { nodeId, place: `${parseHostPort(address).host} ${diskKey(disk)}`, disk };
  });
}

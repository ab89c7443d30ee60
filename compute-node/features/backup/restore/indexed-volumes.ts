/** Finds the volumes that a store should have. Only the backup index still names a backup whose whole folder is gone. */
import { isNamed } from '../../../../src/backup/choose-cluster.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { Archive } from '../archive/archive.ts';
import { INDEX_FOLDER, IndexObjects, lastStampOf } from '../archive/index-objects.ts';
import type { Holder } from './holders.ts';

export interface IndexedVolume {
  readonly name: string;
  readonly clusterId: string;
  readonly tenantId: VolumeId;
  /** See `VersionedTenant`. */
  readonly version: number;
  readonly volume: VolumeId;
  readonly begunAtMicros: number;
  /** When the cluster last wrote to its index. */
  readonly aliveAtMicros: number;
}

interface ClusterIndex {
  readonly living: readonly IndexedVolume[];
  /** For each tenant that the cluster has dropped, when it began to back that tenant up. */
  readonly ended: ReadonlyMap<VolumeId, number>;
}

/**
 * Returns the living volumes of `fromCluster`, or of the clusters other than `ownClusterId`, by name. Of the clusters
 * that share a tenant, only the one that ran last counts, because the others know nothing of the drops since.
 */
export async function readIndexedVolumes(
  archive: Archive,
  ownClusterId: string,
  fromCluster = '',
): Promise<ReadonlyMap<string, IndexedVolume>> {
  const indexes: ClusterIndex[] = [];
  for (const clusterId of (await archive.store.list(INDEX_FOLDER)).folders)
    if (isNamed({ clusterId }, { fromCluster })) indexes.push(await readIndex(archive, clusterId));
  const lists = indexes.map(({ living }) => living.filter(({ clusterId }) => clusterId !== ownClusterId));
  const all = lists.flat().sort((a, b) => a.aliveAtMicros - b.aliveAtMicros);
  const lastClusters = new Map(all.map(({ tenantId, clusterId }) => [tenantId, clusterId]));
  // A drill's index still has the customers that the cluster before it has erased.
  const isErased = ({ tenantId, begunAtMicros }: IndexedVolume): boolean =>
    indexes.some(({ ended }) => (ended.get(tenantId) ?? begunAtMicros) < begunAtMicros);
  const current = lists
    .filter((list) => list.every(({ tenantId, clusterId }) => lastClusters.get(tenantId) === clusterId))
    .flat()
    .filter((indexed) => !isErased(indexed))
    .sort((a, b) => a.version - b.version);
  return new Map(current.map((indexed) => [indexed.name, indexed]));
}

/** Returns true if the name's backups have neither this volume nor one that has taken its place. */
export function isMissing(indexed: IndexedVolume, holders: readonly Holder[]): boolean {
  return !holders.some(({ archive, clusterId, tenant, tenantId, begunAtMicros, history }) => {
    if (archive.place.volume === indexed.volume) return true;
    if (tenantId !== indexed.tenantId)
      return tenant !== null && clusterId === indexed.clusterId && begunAtMicros > indexed.begunAtMicros;
    if (clusterId === indexed.clusterId) return (tenant?.version ?? 0) > indexed.version;
    // An earlier cluster that went on had the volume as its drill, and a later one must have outlived it.
    const isEarlier = begunAtMicros < indexed.begunAtMicros;
    return history.aliveAtMicros > (isEarlier ? indexed.begunAtMicros : indexed.aliveAtMicros);
  });
}

/** Entries from below level 9 have no tenant, and are left out because that level's index has no drops. */
async function readIndex(archive: Archive, clusterId: string): Promise<ClusterIndex> {
  const objects = new IndexObjects(archive, clusterId);
  const found = new Map<VolumeId, IndexedVolume>();
  const dropped = new Set<VolumeId>();
  const ended = new Map<VolumeId, number>();
  const names = await objects.names();
  for await (const { entries } of objects.read(names)) {
    for (const [volume, { label, summary }] of entries) {
      if (label?.droppedAtMicros != null) dropped.add(volume);
      if (label?.tenant === undefined) continue;
      const { version, state } = label.tenant;
      if (label.droppedAtMicros !== null) ended.set(state.id, label.begunAtMicros);
      if (summary === null || version < (found.get(volume)?.version ?? 0)) continue;
      const { begunAtMicros } = label;
      found.set(volume, {
        name: summary.name,
        clusterId,
        tenantId: state.id,
        version,
        volume,
        begunAtMicros,
        aliveAtMicros: lastStampOf(names),
      });
    }
  }
  const living = [...found.values()].filter(({ volume }) => !dropped.has(volume));
  for (const { tenantId } of living) ended.delete(tenantId);
  return { living, ended };
}

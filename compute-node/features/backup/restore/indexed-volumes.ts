/** Finds the volumes that a store should have. Only the backup index still names a backup whose whole folder is gone. */
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { Archive } from '../archive/archive.ts';
import { INDEX_FOLDER, IndexObjects } from '../archive/index-objects.ts';
import type { Holder } from './holders.ts';

export interface IndexedVolume {
  readonly name: string;
  readonly clusterId: string;
  readonly tenantId: VolumeId;
  /** See `VersionedTenant`. */
  readonly version: number;
  readonly volume: VolumeId;
  readonly begunAtMicros: number;
}

/**
 * Returns the living volumes of the clusters other than `ownClusterId`, by name. A cluster that one of them has
 * recovered does not count, because its index knows nothing of the drops since.
 */
export async function readIndexedVolumes(
  archive: Archive,
  ownClusterId: string,
): Promise<ReadonlyMap<string, IndexedVolume>> {
  const indexes: (readonly IndexedVolume[])[] = [];
  for (const clusterId of (await archive.store.list(INDEX_FOLDER)).folders)
    if (clusterId !== ownClusterId) indexes.push(await readLiving(archive, clusterId));
  const all = indexes.flat().sort((a, b) => a.begunAtMicros - b.begunAtMicros);
  const lastClusters = new Map(all.map(({ tenantId, clusterId }) => [tenantId, clusterId]));
  const current = indexes
    .filter((index) => index.every(({ tenantId, clusterId }) => lastClusters.get(tenantId) === clusterId))
    .flat()
    .sort((a, b) => a.version - b.version);
  return new Map(current.map((indexed) => [indexed.name, indexed]));
}

/** Returns true if the name's backups have neither this volume nor one that has taken its place. */
export function isMissing(indexed: IndexedVolume, holders: readonly Holder[]): boolean {
  return !holders.some(({ archive, clusterId, tenant, tenantId, begunAtMicros }) => {
    if (archive.place.volume === indexed.volume) return true;
    if (tenantId !== indexed.tenantId)
      return tenant !== null && clusterId === indexed.clusterId && begunAtMicros > indexed.begunAtMicros;
    return clusterId === indexed.clusterId
      ? (tenant?.version ?? 0) > indexed.version
      : begunAtMicros > indexed.begunAtMicros;
  });
}

/** Entries from below level 9 have no tenant, and are left out because that level's index has no drops. */
async function readLiving(archive: Archive, clusterId: string): Promise<readonly IndexedVolume[]> {
  const objects = new IndexObjects(archive, clusterId);
  const found = new Map<VolumeId, IndexedVolume>();
  const dropped = new Set<VolumeId>();
  for await (const { entries } of objects.read(await objects.names())) {
    for (const [volume, { label, summary }] of entries) {
      if (label?.droppedAtMicros != null) dropped.add(volume);
      if (label?.tenant === undefined || summary === null) continue;
      const { version, state } = label.tenant;
      if (version < (found.get(volume)?.version ?? 0)) continue;
      const { begunAtMicros } = label;
      found.set(volume, {
        name: summary.name,
        clusterId,
        tenantId: state.id,
        version,
        volume,
        begunAtMicros,
      });
    }
  }
  return [...found.values()].filter(({ volume }) => !dropped.has(volume));
}

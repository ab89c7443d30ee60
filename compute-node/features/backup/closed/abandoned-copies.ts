/**
 * A cluster that was lost, or a drill that has ended, expires nothing. When the backup of a dropped volume expires, the rows
 * of the same tenant therefore go from such a cluster's backup too.
 *
 * Invariant: the other cluster has not run since the drop, and its own retention period has passed since then.
 */
import { clusterOfLineage } from '../../../../src/backup/lineage.ts';
import { readClock } from '../archive/clock-objects.ts';
import { Footprints } from '../archive/footprints.ts';
import { hasContent, type StoredBackup } from '../restore/holders.ts';
import type { BackupContext } from '../upload/context.ts';

/** `same` has all backups of the tenant. Returns the horizon at which more can be deleted, which is usually infinite. */
export async function deleteAbandonedCopies(
  { archive, limits, lineage, logger, retention }: BackupContext,
  droppedAtMicros: number,
  same: readonly StoredBackup[],
): Promise<number> {
  let nextMicros = Number.POSITIVE_INFINITY;
  for (const backup of same.filter(hasContent)) {
    const { clusterId } = backup;
    if (clusterId === null || clusterOfLineage(clusterId) === clusterOfLineage(lineage.id)) continue;
    const ranAtMicros = (await readClock(archive, clusterId)).readings.at(-1)?.wallMicros;
    const writtenAtMicros = backup.catalogue.newest?.micros ?? 0;
    if (ranAtMicros === undefined || Math.max(ranAtMicros, writtenAtMicros) >= droppedAtMicros) continue;
    const footprints = await new Footprints(archive, clusterOfLineage(clusterId)).list();
    const longerMs = Math.max(0, ...footprints.map(({ keepMs }) => keepMs - limits.keepMs));
    const dueMicros = droppedAtMicros + longerMs * 1_000;
    if (dueMicros > (await retention.horizon())) {
      nextMicros = Math.min(nextMicros, dueMicros);
      continue;
    }
    const { place, id } = backup.archive;
    await lineage.deleteAbandoned(place);
    logger.log('info', "deleted a dropped volume from a stopped cluster's backup", {
      name: place.name,
      id,
      clusterId,
    });
  }
  return nextMicros;
}

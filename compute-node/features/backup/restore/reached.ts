/**
 * A time after a backup's newest state means that state only if nothing was committed in between. The volume's own
 * cluster knows. Any other reader has only the evidence that this cluster could still write to the store afterwards.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { formatTime } from '../../../../src/timeline/point-in-time.ts';
import type { Archive } from '../archive/archive.ts';
import type { Holder } from './holders.ts';
import { lastSeenMicros, type StoreView } from './read-holders.ts';

export interface UploadView extends StoreView {
  /** Whether the backup has caught up with the volume of that name. Only a cluster that uses the store sets it. */
  readonly hasCaughtUp?: boolean;
}

/** Rejects with BACKUP_BEHIND unless the backup's newest state was still the volume's at that time. */
export async function requireReached(
  archive: Archive,
  backup: Holder,
  micros: number,
  { hasCaughtUp, ownCluster, lives }: UploadView,
): Promise<void> {
  const { clusterId, droppedAtMicros, history } = backup;
  // A cluster that cannot write to the store does not know which backups are its own.
  const mayBeOwn = droppedAtMicros === null && (ownCluster ?? clusterId) === clusterId;
  if (mayBeOwn && hasCaughtUp === false) throw behind(backup, micros, '`tidemark backup status` says why');
  if ((mayBeOwn && hasCaughtUp && ownCluster !== undefined) || micros <= history.aliveAtMicros) return;
  const seenMicros = clusterId === null || lives !== undefined ? 0 : await lastSeenMicros(archive, clusterId);
  if (micros <= seenMicros) return;
  const lastTime = formatTime(Math.max(seenMicros, history.aliveAtMicros));
  throw behind(
    backup,
    micros,
    `its cluster last wrote to the store at ${lastTime}, and may have committed more`,
  );
}

function behind({ archive, catalogue }: Holder, micros: number, why: string): TidemarkError {
  const newest = formatTime(catalogue.newest?.micros ?? 0);
  return new TidemarkError(
    'BACKUP_BEHIND',
    `the backup of '${archive.place.name}' has not reached ${formatTime(micros)}: ${why}`,
    { nextStep: `Its newest state is that of ${newest}. To restore that one, leave the time out.` },
  );
}

/** Backups of dropped volumes: they are marked when the volume is found gone, and deleted `keepMs` later. */
import { isTidemarkError } from '../../src/base/errors.ts';
import type { VolumeArchive } from './archive/volume-archive.ts';
import type { BackupContext } from './upload/context.ts';

/** `only`: of that name; null: of all. Those of other clusters are never touched. */
export async function tendDropped(context: BackupContext, only: string | null): Promise<void> {
  const { archive, directory } = context;
  for (const name of only === null ? await archive.names() : [only]) {
    const backups = await archive.named(name);
    // After the listing: a volume has its name before it has a backup.
    const living = (await directory.lookup(name))?.volume;
    for (const backup of backups) if (backup.place.volume !== living) await tendOne(context, backup);
  }
}

async function tendOne(
  { archive, links, clock, retention, logger }: BackupContext,
  backup: VolumeArchive,
): Promise<void> {
  const survey = await backup.survey().catch((error: unknown) => {
    // Another cluster's, under a key of its own.
    if (isTidemarkError(error, 'WRONG_KEY')) return null;
    throw error;
  });
  if (survey?.label?.clusterId !== links.clusterId) return;
  const { label, catalogue } = survey;
  // Also before a drop is stamped: the reading keeps a stamp from a clock that is behind from looking old.
  const horizonMicros = await retention.horizon();
  if (label.droppedAtMicros === null) {
    await archive.codec.prepare();
    const droppedAtMicros = clock.now().wallMicros;
    await backup.putLabel({ ...label, sequence: label.sequence + 1, droppedAtMicros });
    return;
  }
  const lastMicros = Math.max(label.droppedAtMicros, catalogue.newest?.micros ?? 0);
  if (lastMicros > horizonMicros) return;
  await backup.deleteAll();
  logger.log('info', 'the backup of a dropped volume has expired', {
    name: backup.place.name,
    id: backup.id,
  });
}

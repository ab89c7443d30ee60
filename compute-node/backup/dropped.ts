/** Marks a backup when its volume is found to be dropped, and deletes the backup `keepMs` later. */
import { isTidemarkError } from '../../src/base/errors.ts';
import { deploymentOf, namingOf } from '../../src/register/deployment.ts';
import { readRetention } from '../cluster/io/volume-registers.ts';
import type { VolumeArchive } from './archive/volume-archive.ts';
import type { BackupContext } from './upload/context.ts';

/** Handles the backups named `only`, or all if it is null. Never touches other clusters' backups. */
export async function maintainDropped(context: BackupContext, only: string | null): Promise<void> {
  const { archive, directory } = context;
  for (const name of only === null ? await archive.names() : [only]) {
    const backups = await archive.named(name);
    // The lookup must follow the listing, because a volume gets its name before it gets a backup.
    const living = await directory.lookup(name);
    for (const backup of backups)
      if (backup.place.volume !== living?.volume)
        await maintainOne(context, backup, living?.move !== undefined);
  }
}

/** Returns true if the volume lacks the backup's name only because a deployment moves that name. */
async function isDeployed({ directory }: BackupContext, { place }: VolumeArchive): Promise<boolean> {
  const mode = await directory.settings.readMode(place.volume);
  if (namingOf(mode) === null) return false;
  // The deployment may have switched and finished since the name was looked up.
  if (deploymentOf(mode)?.name !== place.name)
    return (await directory.lookup(place.name))?.volume === place.volume;
  const record = await directory.records.read(place.volume);
  return record !== null && !(await readRetention(directory.registers, record)).dropped;
}

async function maintainOne(
  context: BackupContext,
  backup: VolumeArchive,
  hasNameMoved: boolean,
): Promise<void> {
  const { archive, links, clock, retention, logger } = context;
  const survey = await backup.survey().catch((error: unknown) => {
    // The backup belongs to another cluster, which uses a different key.
    if (isTidemarkError(error, 'WRONG_KEY')) return null;
    throw error;
  });
  if (survey?.label?.clusterId !== links.clusterId) return;
  const { label, catalogue } = survey;
  if ((hasNameMoved || label.namePeriods !== undefined) && (await isDeployed(context, backup))) return;
  // Take a reading before a drop is stamped too, so that a stamp from a slow clock does not look old.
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

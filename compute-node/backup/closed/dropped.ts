/** Marks a backup when its volume is found to be dropped, and deletes the backup `keepMs` later. */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { deploymentOf, namingOf } from '../../../src/register/deployment.ts';
import { readRetention } from '../../cluster/io/volume-registers.ts';
import type { VolumeArchive } from '../archive/volume-archive.ts';
import type { BackupContext } from '../upload/context.ts';

export interface Remaining {
  /** The horizon at which the next marked backup expires. It is infinite if there is none. */
  readonly expiresAtMicros: number;
  /** False if a backup may still need a mark. A primary's last label can also replace a new mark. */
  readonly isSettled: boolean;
}

const NOTHING: Remaining = { expiresAtMicros: Number.POSITIVE_INFINITY, isSettled: true };
const UNSETTLED: Remaining = { ...NOTHING, isSettled: false };

/** Handles the backups with this name. Never touches other clusters' backups. */
export async function maintainDropped(context: BackupContext, name: string): Promise<Remaining> {
  const backups = await context.archive.named(name);
  // The lookup must follow the listing, because a volume gets its name before it gets a backup.
  const living = await context.directory.lookup(name);
  let { expiresAtMicros, isSettled } = NOTHING;
  for (const backup of backups) {
    if (backup.place.volume === living?.volume) continue;
    const remaining = await maintainOne(context, backup, living?.move !== undefined);
    expiresAtMicros = Math.min(expiresAtMicros, remaining.expiresAtMicros);
    isSettled &&= remaining.isSettled;
  }
  return { expiresAtMicros, isSettled };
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
): Promise<Remaining> {
  const { archive, links, clock, retention, logger } = context;
  const survey = await backup.survey().catch((error: unknown) => {
    // The backup belongs to another cluster, which uses a different key.
    if (isTidemarkError(error, 'WRONG_KEY')) return null;
    throw error;
  });
  if (survey?.label?.clusterId !== links.clusterId) return survey?.label == null ? UNSETTLED : NOTHING;
  const { label, catalogue } = survey;
  if ((hasNameMoved || label.namePeriods !== undefined) && (await isDeployed(context, backup)))
    return UNSETTLED;
  // Take a reading before a drop is stamped too, so that a stamp from a slow clock does not look old.
  const horizonMicros = await retention.horizon();
  if (label.droppedAtMicros === null) {
    await archive.codec.prepare();
    const droppedAtMicros = clock.now().wallMicros;
    await backup.putLabel({ ...label, sequence: label.sequence + 1, droppedAtMicros });
    return UNSETTLED;
  }
  const lastMicros = Math.max(label.droppedAtMicros, catalogue.newest?.micros ?? 0);
  if (lastMicros > horizonMicros) return { expiresAtMicros: lastMicros, isSettled: true };
  await backup.deleteAll();
  logger.log('info', 'the backup of a dropped volume has expired', {
    name: backup.place.name,
    id: backup.id,
  });
  return NOTHING;
}

/** Marks a backup when its volume is found to be dropped, and deletes the backup `keepMs` later. */
import { ignoring, orElse } from '../../../../src/base/errors.ts';
import { deploymentOf, namingOf } from '../../../../src/register/deployment.ts';
import { readRetention } from '../../../cluster/io/volume-registers.ts';
import type { VolumeArchive } from '../archive/volume-archive.ts';
import type { BackupContext } from '../upload/context.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { earlierSnapshots } from '../../../timelines/history-expiry/earlier-volumes.ts';
import { keptSnapshots } from '../../../timelines/keepers.ts';
import type { BackupLabel } from '../archive/label.ts';
import { lastInCluster } from '../restore/holders.ts';
import { arrivalMicros, readBackups } from '../restore/read-holders.ts';
import { deleteAbandonedCopies } from './abandoned-copies.ts';
import type { BackupIndex } from './backup-index.ts';

export interface DropContext extends BackupContext {
  readonly index?: Pick<BackupIndex, 'noteDrop'>;
}

export interface Remaining {
  /** The horizon at which the next marked backup expires. It is infinite if there is none. */
  readonly expiresAtMicros: number;
  /** False if a backup may still need a mark. A primary's last label can also replace a new mark. */
  readonly isSettled: boolean;
}

const NOTHING: Remaining = { expiresAtMicros: Number.POSITIVE_INFINITY, isSettled: true };
const UNSETTLED: Remaining = { ...NOTHING, isSettled: false };

/** Handles the backups with this name. Only abandoned-copies.ts touches those of other clusters. */
export async function maintainDropped(context: DropContext, name: string): Promise<Remaining> {
  const backups = await context.lineage.backupsNamed(name);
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
  context: DropContext,
  backup: VolumeArchive,
  hasNameMoved: boolean,
): Promise<Remaining> {
  const { archive, lineage, clock, retention, logger } = context;
  // With WRONG_KEY, the backup belongs to another cluster, which uses a different key.
  const survey = await backup.survey().catch(orElse(null, 'WRONG_KEY'));
  if (survey?.label === null && survey.catalogue.pieces.length === 0) return clearUnbegun(context, backup);
  if (survey?.label?.clusterId !== lineage.id) return survey?.label == null ? UNSETTLED : NOTHING;
  const { label, catalogue } = survey;
  if ((hasNameMoved || label.namePeriods !== undefined) && (await isDeployed(context, backup)))
    return UNSETTLED;
  // Take a reading before a drop is stamped too, so that a stamp from a slow clock does not look old.
  const horizonMicros = await retention.horizon();
  if (label.droppedAtMicros === null) {
    await archive.codec.prepare();
    const droppedAtMicros = clock.now().wallMicros;
    const marked = { ...label, sequence: label.sequence + 1, droppedAtMicros };
    // The label comes last, because it ends the retries.
    await context.index?.noteDrop(backup.place.volume, marked);
    await backup.putLabel(marked);
    return UNSETTLED;
  }
  const lastMicros = Math.max(label.droppedAtMicros, catalogue.newest?.micros ?? 0);
  if (lastMicros > horizonMicros) return { expiresAtMicros: lastMicros, isSettled: true };
  if (await hasKeptSnapshot(context, backup.place.name, label)) return UNSETTLED;
  const remaining = await deleteExpired(context, backup);
  logger.log('info', 'the backup of a dropped volume has expired', {
    name: backup.place.name,
    id: backup.id,
  });
  return remaining;
}

/** Marks and expires the tenant record of a volume that lost its name before its first upload. */
async function clearUnbegun(context: BackupContext, backup: VolumeArchive): Promise<Remaining> {
  const record = await backup.record().catch(ignoring('WRONG_KEY', 'CORRUPT'));
  if (record?.clusterId !== context.lineage.id) return UNSETTLED;
  const mayGetNameBack = await isDeployed(context, backup);
  if (mayGetNameBack) return UNSETTLED;
  if (record.isDropped && record.atMicros <= (await context.retention.horizon()))
    return deleteExpired(context, backup);
  if (record.isDropped) return { expiresAtMicros: record.atMicros, isSettled: true };
  await context.archive.codec.prepare();
  await backup.putRecord({ ...record, atMicros: context.clock.now().wallMicros, isDropped: true }, []);
  return UNSETTLED;
}

/**
 * Another cluster's backup of the same tenant may never expire. The records of the tenant's first and last volume then
 * stay, to show which cluster had the tenant first, and to keep the next recovery from reviving it.
 */
async function deleteExpired(context: BackupContext, backup: VolumeArchive): Promise<Remaining> {
  const { archive, lineage } = context;
  const deleteAll = (keepsRecord = false): Promise<Remaining> =>
    backup.deleteAll({ keepsRecord }).then(() => NOTHING);
  const clusterId = lineage.id;
  const all = await readBackups(archive, backup.place.name).catch(orElse(null, 'WRONG_KEY'));
  if (all === null) return deleteAll(true);
  const own = all.find((one) => one.archive.id === backup.id);
  const same = all.filter(({ tenantId }) => tenantId === own?.tenantId);
  if (own?.tenant == null || same.every((one) => one.clusterId === clusterId)) return deleteAll();
  const isFirst = same.every((one) => one.clusterId !== clusterId || one.begunAtMicros >= own.begunAtMicros);
  const isLast = lastInCluster(same).includes(own);
  if (!isFirst && !isLast) return deleteAll();
  const { version, state } = own.tenant;
  const times = { begunAtMicros: arrivalMicros(own), atMicros: own.droppedAtMicros ?? own.recordedAtMicros };
  await archive.codec.prepare();
  await backup.putRecord(
    { clusterId, version, state, isDropped: true, ...times },
    await backup.recordNames(),
  );
  // A reset or a switch also ends a volume, but its tenant lives on.
  const isGone = isLast && same.every((one) => one.clusterId !== clusterId || one.droppedAtMicros !== null);
  const expiresAtMicros = isGone
    ? await deleteAbandonedCopies(context, times.atMicros, same)
    : NOTHING.expiresAtMicros;
  return { ...(await deleteAll(true)), expiresAtMicros };
}

/** A keeper is not backed up while the backup of the replaced volume has its snapshot. Nor is a retired volume. */
async function hasKeptSnapshot(
  { directory }: BackupContext,
  name: string,
  { snapshots }: BackupLabel,
): Promise<boolean> {
  const living = snapshots.length === 0 ? null : await directory.lookup(name);
  const readMode = (volume: VolumeId) => directory.settings.readMode(volume);
  const kept = living === null ? [] : await keptSnapshots({ directory, readMode }, living);
  const earlier = living === null ? [] : await earlierSnapshots({ directory, readMode }, living);
  if (earlier.some(({ point }) => snapshots.some(({ lsn }) => lsn === point.lsn))) return true;
  return kept.some((one) => snapshots.some((other) => other.name === one.name && other.lsn === one.lsn));
}

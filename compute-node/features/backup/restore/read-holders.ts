/** Reads a name's backups, and the facts by which src/backup/choose-cluster.ts chooses among their clusters. */
import { readSteps } from '../../../../src/backup/steps.ts';
import {
  type ClusterLife,
  chooseHistory,
  isNamed,
  type TenantHistory,
  type Viewpoint,
} from '../../../../src/backup/choose-cluster.ts';
import { clusterOfLineage, lineageId } from '../../../../src/backup/lineage.ts';
import { isTidemarkError, orElse } from '../../../../src/base/errors.ts';
import { tenantFields, tenantOf } from '../../../../src/register/tenant.ts';
import type { Archive } from '../archive/archive.ts';
import { clustersWithClocks, readClock } from '../archive/clock-objects.ts';
import { Footprints } from '../archive/footprints.ts';
import { IndexObjects, lastStampOf } from '../archive/index-objects.ts';
import { readAhead } from '../archive/read-ahead.ts';
import type { TenantRecord } from '../archive/tenant-record.ts';
import { isCutOff, type VolumeArchive } from '../archive/volume-archive.ts';
import {
  awaitsFirstCopy,
  hasContent,
  hasPages,
  historiesOf,
  type Holder,
  lastInCluster,
  type StoredBackup,
} from './holders.ts';
import { type LineageView, withinLineage } from './lineages.ts';
import { STAMP_LEAD_MICROS } from '../archive/label.ts';

export type ClusterLives = ReadonlyMap<string | null, ClusterLife>;

export interface StoreView extends LineageView {
  /** If absent, they are read when the name has backups of several clusters. */
  readonly lives?: ClusterLives | undefined;
}

/** For a reader that wants only the pages of one backup, whichever cluster has its tenant now. */
export const WITHOUT_LIVES: StoreView = { lives: new Map() };

/** A cluster's work is judged by this many names, so that one restore does not read a store of thousands. */
const SAMPLED_NAMES = 128;
/** Larger pieces and longer series are taken for commits without being read. An opening takes a few bytes. */
const MAX_OPENINGS_BYTES = 1_024;
const MAX_OPENING_PIECES = 32;

export async function readHolders(
  archive: Archive,
  name: string,
  view: StoreView = {},
): Promise<readonly Holder[]> {
  const backups = await withinLineage(archive, await readBackups(archive, name, view), view);
  const isShared = new Set(backups.map(({ clusterId }) => clusterId)).size > 1;
  const lives = view.lives ?? (isShared ? await readLives(archive) : undefined);
  const holders: (StoredBackup & Pick<Holder, 'history'>)[] = [];
  for (const group of groupsOf(backups)) {
    const commits = backups.length > 1 ? await Promise.all(group.map(lastCommitMicros)) : null;
    const history = historyOf(group, backups, commits, lives);
    holders.push(...group.map((backup) => ({ ...backup, history })));
  }
  const { current, drills } = chooseHistory(name, historiesOf(holders), view);
  return holders.map((holder) => ({
    ...holder,
    isCurrent: current.includes(holder.history),
    isDrill: drills.includes(holder.history),
  }));
}

export async function readLives(archive: Archive): Promise<ClusterLives> {
  const worked = new Map<string | null, number>((await clustersWithClocks(archive)).map((id) => [id, 0]));
  const names = await archive.names();
  const sample = names.filter((_, at) => at % Math.ceil(names.length / SAMPLED_NAMES) === 0);
  const note = async (name: string): Promise<void> => {
    for (const each of await archive.named(name)) {
      const backup = await readBackup(each).catch(unlessWrongKey);
      if (backup === null) continue;
      const { clusterId, begunAtMicros, recordedAtMicros, droppedAtMicros } = backup;
      const times = [begunAtMicros, recordedAtMicros, droppedAtMicros ?? 0, await lastCommitMicros(backup)];
      worked.set(clusterId, Math.max(worked.get(clusterId) ?? 0, ...times));
    }
  };
  // An unreadable name fails only its own restore.
  const skip = (error: unknown): void => {
    if (!isTidemarkError(error)) throw error;
  };
  for await (const _ of readAhead(sample, (name) => note(name).catch(skip)));
  const lives = new Map<string, ClusterLife>();
  for (const [clusterId, workedAtMicros] of worked) {
    if (clusterId === null) continue;
    lives.set(clusterId, {
      aliveAtMicros: Math.max(workedAtMicros, await lastSeenMicros(archive, clusterId)),
    });
  }
  return lives;
}

/** Returns the time of the cluster's newest clock reading, index object or footprint, or 0. */
export async function lastSeenMicros(archive: Archive, clusterId: string): Promise<number> {
  const { readings } = await readClock(archive, clusterId);
  const indexedMicros = lastStampOf(await new IndexObjects(archive, clusterId).names());
  const cluster = clusterOfLineage(clusterId);
  const footprints = await new Footprints(archive, cluster).list();
  const own = footprints.filter(({ number }) => lineageId(cluster, number) === clusterId);
  return Math.max(readings.at(-1)?.wallMicros ?? 0, indexedMicros, ...own.map(({ atMicros }) => atMicros));
}

/** A backup under an unknown key is another cluster's, and does not matter if the wanted cluster has the volume. */
export async function readBackups(
  archive: Archive,
  name: string,
  view: Viewpoint = {},
): Promise<readonly StoredBackup[]> {
  const backups: StoredBackup[] = [];
  const wrongKeys: unknown[] = [];
  for (const each of await archive.named(name)) {
    try {
      backups.push(await readBackup(each));
    } catch (error) {
      unlessWrongKey(error);
      wrongKeys.push(error);
    }
  }
  const isWanted = async (backup: StoredBackup): Promise<boolean> => {
    if (backup.droppedAtMicros !== null) return false;
    if (view.fromCluster !== undefined) return isNamed(backup, view);
    if (backup.clusterId !== view.ownCluster || view.isRecovery === true) return false;
    return hasPages(backup) || (await lastCommitMicros(backup)) > 0;
  };
  if (wrongKeys.length > 0 && !(await Promise.all(backups.map(isWanted))).includes(true)) throw wrongKeys[0];
  return backups.filter((backup) => hasContent(backup) || backup.tenant !== null || backup.hasDamagedRecord);
}

async function readBackup(backup: VolumeArchive): Promise<StoredBackup> {
  const survey = await backup.survey();
  const { label } = survey;
  const knownVersion = label?.tenant?.version ?? -1;
  let hasDamagedRecord = false;
  const read = (version: number, otherwise: () => Promise<TenantRecord | null>) =>
    backup.record(version).catch((error: unknown) => {
      if (!isTidemarkError(error, 'CORRUPT')) throw error;
      return otherwise();
    });
  // A record that the label repeats adds only its time, so its damage does no harm.
  const record = await read(-1, () =>
    read(knownVersion, async () => {
      hasDamagedRecord = true;
      return null;
    }),
  );
  const isLater = record !== null && (record.isDropped || record.version > knownVersion);
  const tenant = isLater ? record : (label?.tenant ?? null);
  return {
    ...survey,
    clusterId: label?.clusterId ?? record?.clusterId ?? null,
    tenant,
    tenantId: tenant?.state.id ?? backup.place.volume,
    begunAtMicros: label?.begunAtMicros ?? record?.begunAtMicros ?? record?.atMicros ?? 0,
    recordedAtMicros: record?.atMicros ?? 0,
    droppedAtMicros: record?.isDropped === true ? record.atMicros : (label?.droppedAtMicros ?? null),
    isMasked: (label?.ancestry ?? record)?.isMasked === true,
    hasDamagedRecord,
  };
}

/** Groups the backups by cluster and tenant. */
function groupsOf(backups: readonly StoredBackup[]): Iterable<readonly StoredBackup[]> {
  return Map.groupBy(backups, ({ clusterId, tenantId }) => `${clusterId}/${tenantId}`).values();
}

/** `commits` has the time of each backup's last commit. It is null for a name's only backup, which has no rival. */
function historyOf(
  group: readonly StoredBackup[],
  all: readonly StoredBackup[],
  commits: readonly number[] | null,
  lives: ClusterLives | undefined,
): TenantHistory {
  const [first, ...later] = group.toSorted((a, b) => a.begunAtMicros - b.begunAtMicros) as [
    StoredBackup,
    ...StoredBackup[],
  ];
  const { clusterId, tenantId } = first;
  const living = lastInCluster(all).find((one) => group.includes(one) && one.droppedAtMicros === null);
  const last = living ?? later.at(-1) ?? first;
  const state = last.tenant?.state ?? tenantOf({ volume: tenantId });
  const begunAtMicros = arrivalMicros(first);
  const writtenAtMicros = Math.max(
    last.droppedAtMicros ?? 0,
    ...(commits ?? []),
    ...later.map((one) => one.begunAtMicros),
  );
  const aliveAtMicros = Math.max(
    lives?.get(clusterId)?.aliveAtMicros ?? 0,
    last.catalogue.newest?.micros ?? 0,
    begunAtMicros,
    writtenAtMicros,
    last.recordedAtMicros,
  );
  const isEmpty = commits?.every((micros) => micros === 0) === true && !group.some(hasPages);
  // A volume that existed before its recovery has an empty base copy, and gets the rows as a commit.
  const awaitsRows =
    isEmpty && isAdopted(first) && (first.label?.checkedLsn ?? -1) <= (first.catalogue.newest?.lsn ?? -1);
  return {
    ...{ clusterId, tenantId, begunAtMicros, writtenAtMicros, aliveAtMicros },
    access: JSON.stringify(tenantFields(state)),
    accessAtMicros: last.recordedAtMicros,
    isDropped: living === undefined,
    isComplete: !group.every(awaitsFirstCopy) && !awaitsRows,
    isUnused:
      isEmpty &&
      clusterId !== null &&
      state.tokens === null &&
      !group.some((one) => one.hasDamagedRecord || isCutOff(one)),
  };
}

/** Returns when the volume got its tenant. Release 0.7.0 shows an adoption only by the record that follows it. */
export function arrivalMicros(backup: StoredBackup): number {
  const { label, begunAtMicros, recordedAtMicros } = backup;
  if (label?.ancestry?.adoptedAtMicros !== undefined) return label.ancestry.adoptedAtMicros;
  if (recordedAtMicros === 0 || backup.droppedAtMicros !== null) return begunAtMicros;
  return isAdopted(backup) ? recordedAtMicros : Math.min(begunAtMicros, recordedAtMicros);
}

/** Returns true if a recovery gave the tenant to a volume that existed before, as `main` does. */
function isAdopted({ archive, catalogue, label, tenantId }: StoredBackup): boolean {
  const { volume } = archive.place;
  if (label?.ancestry?.adoptedAtMicros !== undefined) return true;
  return tenantId !== volume && label?.ancestry?.first === volume && catalogue.bases[0]?.sizeBytes === 0;
}

/** Returns 0 if the backup has only its first copy, and openings. */
async function lastCommitMicros({ archive, catalogue, begunAtMicros }: StoredBackup): Promise<number> {
  const pieces = catalogue.pieces
    .filter(({ kind }) => kind !== 'snapshot')
    .sort((a, b) => b.to.lsn - a.to.lsn);
  for (const [at, piece] of pieces.entries()) {
    const { kind, to, sizeBytes } = piece;
    if (kind === 'base' && (sizeBytes === 0 || to.micros <= begunAtMicros + STAMP_LEAD_MICROS)) continue;
    if (kind !== 'log' || sizeBytes > MAX_OPENINGS_BYTES || at >= MAX_OPENING_PIECES) return to.micros;
    try {
      const commit = [...readSteps(await archive.readLog(piece))].findLast(
        ({ changes }) => changes.length > 0,
      );
      if (commit !== undefined) return commit.micros;
    } catch (error) {
      if (!isTidemarkError(error, 'CORRUPT') && !isTidemarkError(error, 'WRONG_KEY')) throw error;
      return to.micros;
    }
  }
  return 0;
}

const unlessWrongKey = orElse(null, 'WRONG_KEY');

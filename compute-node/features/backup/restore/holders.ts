/** Finds out whose a name's backups are, and which of them belong to the volume that had the name last. */
import type { TenantHistory } from '../../../../src/backup/choose-cluster.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { VersionedTenant } from '../archive/tenant-record.ts';
import type { ArchiveSurvey } from '../archive/volume-archive.ts';

/** A backup, with the later of what its label and its tenant record say. */
export interface StoredBackup extends ArchiveSurvey {
  readonly clusterId: string | null;
  /** Null for a backup from below level 9, and for a standby that never had the name. */
  readonly tenant: VersionedTenant | null;
  /** Without `tenant`, this is the volume's id, which is right unless the name has moved. */
  readonly tenantId: VolumeId;
  readonly begunAtMicros: number;
  /** The time of the newest tenant record, or 0. */
  readonly recordedAtMicros: number;
  readonly isMasked: boolean;
  readonly droppedAtMicros: number | null;
  /** True if `tenant` may lack a revocation, a block or the drop. */
  readonly hasDamagedRecord: boolean;
  /** Present if the backup may be a copy's after that time. `choices` describes the lineages for the user. */
  readonly shared?: { readonly untilMicros: number; readonly choices: string };
}

/** A backup, with its place among those of other clusters: see `HistoryChoice`. */
export interface Holder extends StoredBackup {
  /** All backups of one tenant in one cluster share this object. */
  readonly history: TenantHistory;
  readonly isCurrent: boolean;
  readonly isDrill: boolean;
}

export function historiesOf(all: readonly Pick<Holder, 'history'>[]): readonly TenantHistory[] {
  return [...new Set(all.map(({ history }) => history))];
}

/** Returns true if a copy has pages. */
export function hasPages({ catalogue }: ArchiveSurvey): boolean {
  return catalogue.pieces.some(({ kind, sizeBytes }) => kind !== 'log' && sizeBytes > 0);
}

/** Returns false for a backup that had a copy and has lost it. */
export function awaitsFirstCopy({ catalogue, label }: ArchiveSurvey): boolean {
  return catalogue.newest === null && label?.checkedLsn == null;
}

export function hasContent({ catalogue, label }: ArchiveSurvey): boolean {
  return label !== null || catalogue.pieces.length > 0;
}

/** Returns the backups of the volumes that had the name until they were dropped, or still have it. */
export function lastHolders(all: readonly Holder[]): readonly Holder[] {
  return lastInCluster(all).filter(({ isCurrent }) => isCurrent);
}

/** Works like `lastHolders` for each cluster by itself. */
export function lastInCluster<T extends StoredBackup>(all: readonly T[]): readonly T[] {
  return all.filter((holder) => {
    if (all.some((other) => replaces(other, holder))) return false;
    return holder.tenant !== null || (hasName(holder) && !isSucceeded(holder, all, Number.POSITIVE_INFINITY));
  });
}

/** There are several only if clusters share the store, or if the backup has missed a drop. */
export function livingHolders(all: readonly Holder[]): readonly Holder[] {
  return lastHolders(all).filter(({ droppedAtMicros }) => droppedAtMicros === null);
}

/** Returns true if a reset or a switch has passed the name on. */
function replaces(later: StoredBackup, earlier: StoredBackup): boolean {
  if (later.tenantId !== earlier.tenantId || later.clusterId !== earlier.clusterId) return false;
  if (later.archive.place.volume === earlier.archive.place.volume) return false;
  // The versions start again if a dropped tenant is recovered once more.
  if (later.droppedAtMicros !== null && later.droppedAtMicros < earlier.begunAtMicros) return false;
  return (later.tenant?.version ?? 0) > (earlier.tenant?.version ?? 0);
}

/** Without a recorded tenant, only a deployment shows that two volumes had the same one. */
export function isSameTenant(holder: Holder, living: Holder): boolean {
  if (holder.tenantId === living.tenantId) return true;
  if (holder.tenant !== null || holder.clusterId !== living.clusterId) return false;
  if (living.label?.namePeriods === undefined) return false;
  return !hasName(holder) || isSucceeded(holder, [living], Number.POSITIVE_INFINITY);
}

/** A label from below level 9 does not show whether a reset or a drop has ended its volume. */
export function mayHaveBeenReset(holder: Holder, all: readonly Holder[]): boolean {
  if (holder.tenant !== null) return false;
  const later = all.filter(
    ({ clusterId, begunAtMicros }) => clusterId === holder.clusterId && begunAtMicros > holder.begunAtMicros,
  );
  const beganLater = ({ label, archive }: Holder): boolean =>
    label?.ancestry !== undefined &&
    later.some((other) => other.archive.place.volume === (label.ancestry?.first ?? archive.place.volume));
  return livingHolders(all).some((living) => later.includes(living) && !beganLater(living));
}

/** Returns false for the side of a deployment that clients did not use when the backup was last written. */
function hasName({ label }: ArchiveSurvey): boolean {
  return label?.namePeriods === undefined || label.namePeriods.at(-1)?.toMicros === null;
}

/**
 * Returns true if a switch had given the name to another volume of the cluster by then. The label of the side
 * that lost the name may be older than that switch.
 */
export function isSucceeded(
  { label }: ArchiveSurvey,
  all: readonly ArchiveSurvey[],
  micros: number,
): boolean {
  if (label === null) return false;
  const starts = (label.namePeriods ?? [])
    .map(({ fromMicros }) => fromMicros)
    .filter((from) => from <= micros);
  const sinceMicros = Math.max(label.begunAtMicros, ...starts);
  const untilMicros = Math.min(micros, label.droppedAtMicros ?? micros);
  return all
    .flatMap(({ label: other }) => (other?.clusterId === label.clusterId ? (other.namePeriods ?? []) : []))
    .some(
      ({ fromMicros, toMicros }) =>
        sinceMicros < fromMicros && fromMicros <= untilMicros && (toMicros === null || micros < toMicros),
    );
}

/** What a compute node remembers of a backup, so that it need not ask the store. The backup index stores it as JSON. */
import { expiryOf } from '../../../../src/backup/maintenance.ts';
import type { State } from '../../../../src/backup/piece.ts';
import type { BackupLabel } from './label.ts';
import { type BackupSummary, summaryOf } from './summary.ts';
import type { ArchiveSurvey } from './volume-archive.ts';

export interface Seen {
  readonly label: BackupLabel | null;
  readonly summary: BackupSummary | null;
  /** The retention horizon from which the backup needs a new base or a deletion, or null if it needs neither. */
  readonly trimMicros: number | null;
  /**
   * The last run whose primary found that the backup had all its commits. If `opening` is later than the backup's
   * newest state, both show the same pages. `isFinished` means that the run ended without a further record.
   */
  readonly run: { readonly opening: State; readonly isFinished: boolean } | null;
}

/** Keeps the run that was known `before`, if the backup still ends with the same state. */
export function seenIn(survey: ArchiveSurvey | null, before: Seen | null = null): Seen {
  if (survey === null) return { label: null, summary: null, trimMicros: null, run: null };
  return {
    label: survey.hasDamagedLabel === true ? null : survey.label,
    summary: summaryOf(survey),
    trimMicros: trimMicrosOf(survey),
    run: before !== null && hasSameEnd(before, survey) ? before.run : null,
  };
}

function hasSameEnd(seen: Seen, { archive, catalogue }: ArchiveSurvey): boolean {
  return seen.summary?.id === archive.id && isSameState(newestOf(seen), catalogue.newest);
}

export function isSameState(a: State | null, b: State | null): boolean {
  return a !== null && a.lsn === b?.lsn && a.micros === b.micros;
}

export function newestOf({ summary }: Seen): State | null {
  return summary?.restorable.at(-1)?.to ?? null;
}

/** Returns true if the newest state has been read back, all snapshots are restorable, and no drop is marked. */
export function isSound(seen: Seen): boolean {
  const { label, summary } = seen;
  if (label === null || label.droppedAtMicros !== null) return false;
  return newestOf(seen)?.lsn === label.checkedLsn && summary?.snapshots.length === label.snapshots.length;
}

/** Returns true for an entry that only withdraws the earlier ones, because the backup has lost its newest state. */
export function isWithdrawal(seen: Seen | null): boolean {
  return seen?.label != null && seen.summary === null;
}

/** The label decides first, because a primary can pass on an outdated label with a later run. */
export function isLater(seen: Seen, other: Seen): boolean {
  const others = progressOf(other);
  return (
    (progressOf(seen)
      .map((value, at) => value - others[at]!)
      .find((lead) => lead !== 0) ?? 0) > 0
  );
}

function progressOf(seen: Seen): readonly number[] {
  const { run, label, trimMicros } = seen;
  return [
    label?.begunAtMicros ?? 0,
    label?.epoch ?? 0,
    label?.sequence ?? 0,
    Math.max(run?.opening.micros ?? 0, newestOf(seen)?.micros ?? 0),
    run?.isFinished === true ? 1 : 0,
    trimMicros ?? Number.MAX_SAFE_INTEGER,
  ];
}

function trimMicrosOf({ catalogue, label }: ArchiveSurvey): number | null {
  const snapshots = label?.snapshots.map(({ lsn }) => lsn) ?? [];
  const last = expiryOf(catalogue, Number.POSITIVE_INFINITY, snapshots);
  if (last === null) return null;
  if (last.expired.length > 0) return (catalogue.bases[1] ?? last.base).to.micros;
  return last.base.to.lsn === catalogue.newest?.lsn ? null : last.base.to.micros;
}

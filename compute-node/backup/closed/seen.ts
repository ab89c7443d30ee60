/** What a compute node remembers of the backup of a volume that is not open on it. */
import type { NamedVolume, VolumeDirectory } from '../../cluster/io/directory.ts';
import { readManifest } from '../../cluster/io/volume-registers.ts';
import type { BackupLabel } from '../archive/label.ts';
import { type BackupSummary, summaryOf } from '../archive/summary.ts';
import type { ArchiveSurvey } from '../archive/volume-archive.ts';
import { hasFacts, listedFacts, readFacts } from '../upload/volume-facts.ts';

export interface Seen {
  readonly label: BackupLabel | null;
  readonly summary: BackupSummary | null;
}

export function seenIn(survey: ArchiveSurvey | null): Seen {
  return { label: survey?.label ?? null, summary: survey && summaryOf(survey) };
}

/** Returns true if the backup was finished, and the volume was neither opened nor its metadata changed since. */
export async function hasAll(directory: VolumeDirectory, named: NamedVolume, seen: Seen): Promise<boolean> {
  const label = finishedLabel(seen);
  if (label === null) return false;
  const [{ epoch }, facts] = await Promise.all([
    readManifest(directory.registers, named),
    readFacts(directory, named),
  ]);
  return label.epoch === epoch.number && hasFacts(label, facts);
}

/** Works like `hasAll` as of the listing's last refresh, and makes no call. */
export function hasAllListed(directory: VolumeDirectory, { volume }: NamedVolume, seen: Seen): boolean {
  const label = finishedLabel(seen);
  const facts = listedFacts(directory, volume);
  if (label === null || facts === null) return false;
  return label.epoch === directory.listing.manifest(volume)?.epoch.number && hasFacts(label, facts);
}

function finishedLabel({ label, summary }: Seen): BackupLabel | null {
  if (label === null || !label.isFinished || label.droppedAtMicros !== null) return null;
  return summary?.restorable.at(-1)?.to.lsn === label.checkedLsn ? label : null;
}

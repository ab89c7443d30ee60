/** Compares what is known of a backup with its volume's registers. Nothing here makes a request to the store. */
import { isOnlyReopened, openingOf } from '../../../../src/backup/states.ts';
import type { ManifestValue } from '../../../../src/register/values.ts';
import { headRun } from '../../../../src/timeline/visibility.ts';
import type { NamedVolume, VolumeDirectory } from '../../../cluster/io/directory.ts';
import { readManifest } from '../../../cluster/io/volume-registers.ts';
import type { VolumeFacts } from '../archive/label.ts';
import { isSameState, isSound, newestOf, type Seen } from '../archive/seen.ts';
import { hasFacts, listedFacts, readFacts } from '../upload/volume-facts.ts';

/** Returns true if the volume's last epoch has ended, and the backup has all its commits and its metadata. */
export async function hasAll(directory: VolumeDirectory, named: NamedVolume, seen: Seen): Promise<boolean> {
  if (!isSound(seen) || !(seen.label?.isFinished || seen.run?.isFinished)) return false;
  const [manifest, facts] = await Promise.all([
    readManifest(directory.registers, named),
    readFacts(directory, named),
  ]);
  return isFinished(seen, manifest) && matches(seen, facts);
}

/** Works like `hasAll` as of the listing's last refresh, and makes no call. */
export function hasAllListed(directory: VolumeDirectory, { volume }: NamedVolume, seen: Seen): boolean {
  const manifest = directory.listing.manifest(volume);
  return manifest !== null && isFinished(seen, manifest) && matches(seen, listedFacts(directory, volume));
}

/** Returns true if the backup can lack only commits of the head run. */
export function reachesHeadRun(seen: Seen, { runs }: ManifestValue): boolean {
  const newest = newestOf(seen);
  const opening = openingOf(headRun(runs));
  if (newest === null) return false;
  return isSameState(seen.run?.opening ?? null, opening) || isOnlyReopened(runs, newest, opening.lsn);
}

export function matches(seen: Seen, facts: VolumeFacts | null): boolean {
  return facts !== null && seen.label !== null && isSound(seen) && hasFacts(seen.label, facts);
}

function isFinished({ label, run }: Seen, { epoch, runs }: ManifestValue): boolean {
  if (run?.isFinished === true && isSameState(run.opening, openingOf(headRun(runs)))) return true;
  return label?.isFinished === true && label.epoch === epoch.number;
}

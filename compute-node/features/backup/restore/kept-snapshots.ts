/** Finds the snapshots that only their keeper's backup has (upload/exclusions.ts). */
import { isKeeperNameOf } from '../../../timelines/keepers.ts';
import type { Archive } from '../archive/archive.ts';
import { type Holder, lastHolders } from './holders.ts';
import { readBackups } from './read-holders.ts';

/** Returns the backups of the snapshot's keepers, each with the tenant of the volume that it was kept for. */
export async function keepersOf(
  archive: Archive,
  name: string,
  snapshot: string,
  holders: readonly Holder[],
): Promise<readonly Holder[]> {
  const found: Holder[] = [];
  for (const keeperName of (await archive.names()).filter((other) => isKeeperNameOf(name, other))) {
    for (const { archive: backup, catalogue, label, hasDamagedLabel, droppedAtMicros } of await readBackups(
      archive,
      keeperName,
    )) {
      const source = label?.ancestry?.source;
      if (
        source === undefined ||
        droppedAtMicros !== null ||
        !label?.snapshots.some((one) => one.name === snapshot)
      )
        continue;
      const owner = lastHolders(holders).find((holder) => holder.label?.ancestry?.first === source);
      if (owner === undefined) continue;
      found.push({
        ...owner,
        archive: backup,
        catalogue,
        hasDamagedLabel,
        label: { ...label, ancestry: owner.label?.ancestry },
      });
    }
  }
  return found;
}

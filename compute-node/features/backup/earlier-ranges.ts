/** Adds to a volume's backup status the times that the volumes before its switches make restorable under its name. */
import { within } from '../../../src/adapters/within.ts';
import type { StateRange } from '../../../src/backup/catalogue.ts';
import { ignoring } from '../../../src/base/errors.ts';
import { type NameSwitch, switchesOf } from '../../../src/register/deployment.ts';
import { readAhead } from './archive/read-ahead.ts';
import type { VolumeBackupStatus } from './status.ts';
import type { BackupContext } from './upload/context.ts';

const SURVEYS_IN_FLIGHT = 16;
/** The status must also appear while the store is away. */
const SURVEYS_TIMEOUT_MS = 8_000;

/** Reads the store only for names that have been switched. */
export async function withEarlierRanges(
  context: BackupContext,
  volumes: readonly VolumeBackupStatus[],
): Promise<readonly VolumeBackupStatus[]> {
  const { directory, timers } = context;
  const extended = [...volumes];
  let isWanted = true;
  const extend = async ([at, status]: readonly [number, VolumeBackupStatus]): Promise<void> => {
    const { name, backup } = status;
    const named = directory.listing.names.get(name);
    if (!isWanted || backup === null || named?.move === undefined) return;
    const ranges = await rangesBefore(
      context,
      name,
      switchesOf(await directory.settings.readMode(named.volume)),
    );
    const earlier = ranges.filter(({ from }) => from.micros < (backup.restorable[0]?.from.micros ?? 0));
    extended[at] = { ...status, backup: { ...backup, restorable: [...earlier, ...backup.restorable] } };
  };
  const extending = Array.fromAsync(readAhead([...volumes.entries()], extend, SURVEYS_IN_FLIGHT));
  await within(timers, SURVEYS_TIMEOUT_MS, extending.catch(ignoring()), undefined);
  isWanted = false;
  return [...extended];
}

async function rangesBefore(
  { lineage }: BackupContext,
  name: string,
  switches: readonly NameSwitch[],
): Promise<StateRange[]> {
  const ranges: StateRange[] = [];
  for (const backup of switches.length === 0 ? [] : await lineage.backupsNamed(name)) {
    const end = switches.findLast(({ from }) => from === backup.place.volume)?.end;
    if (end === undefined) continue;
    for (const { from, to } of (await backup.survey()).catalogue.ranges)
      if (from.lsn <= end.lsn) ranges.push({ from, to: to.lsn < end.lsn ? to : end });
  }
  return ranges.sort((a, b) => a.from.micros - b.from.micros);
}

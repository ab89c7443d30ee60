/**
 * The volumes that had a name before a deployment's switch hold its earlier history. When the deployment ends, such a
 * volume is *retired*: it loses its own name and is never opened again, and only the name that it once had reaches it.
 *
 * Invariants
 * 1. A volume is found only through the switches in the mode of the volume that has the name now. A standby, a clone
 *    and a later volume of the same name reach nothing.
 * 2. A retired volume stays while those switches list it, until its history window has passed since it lost the name.
 * 3. It stays beyond that while it has snapshots. One change of its retention register checks them and marks the drop.
 */
import type { VolumeId } from '../../../src/log/lsn.ts';
import {
  deploymentOf,
  type NameSwitch,
  namingOf,
  retiredOf,
  switchesOf,
} from '../../../src/register/deployment.ts';
import type { VolumeMode } from '../../../src/register/mode.ts';
import type { RetentionValue } from '../../../src/register/values.ts';
import type { NamedVolume, VolumeDirectory } from '../../cluster/io/directory.ts';
import { readMedianTime } from '../../cluster/io/time/storage-times.ts';
import { readRetention } from '../../cluster/io/volume-registers.ts';
import type { ExpiryContext } from './context.ts';
import { asDropped, changeRetention, isSnapshotPin, type Pin } from '../pins/pins.ts';

interface Sources {
  readonly directory: VolumeDirectory;
  readonly readMode?: (volume: VolumeId) => Promise<VolumeMode>;
}

export interface EarlierVolume {
  /** Its record, under the name through which it was found. */
  readonly named: NamedVolume;
  readonly retention: RetentionValue;
}

/** Returns the switches that have moved the volume's name, oldest first. */
export async function readSwitches(
  { readMode }: Sources,
  named: NamedVolume,
): Promise<readonly NameSwitch[]> {
  return named.move === undefined ? [] : switchesOf(await readMode?.(named.volume));
}

/** Returns null if the volume was dropped. */
export async function readEarlier(
  { directory }: Sources,
  name: string,
  volume: VolumeId,
): Promise<EarlierVolume | null> {
  const record = await directory.records.read(volume);
  const retention = record && (await readRetention(directory.registers, record));
  return record && retention?.dropped === false ? { named: { ...record, name }, retention } : null;
}

/** Returns the name's earlier volumes, newest first. A green that a rollback has left as a volume of its own is none. */
export async function earlierVolumes(
  context: Sources,
  named: NamedVolume,
): Promise<readonly EarlierVolume[]> {
  const switches = await readSwitches(context, named);
  const others = new Set(switches.map(({ from }) => from).filter((volume) => volume !== named.volume));
  const found = await Promise.all(
    [...others].reverse().map(async (volume) => {
      const earlier = await readEarlier(context, named.name, volume);
      const mode = earlier === null ? undefined : await context.readMode?.(volume);
      return (retiredOf(mode) ?? deploymentOf(mode))?.name === named.name ? earlier : null;
    }),
  );
  return found.filter((earlier) => earlier !== null);
}

export async function earlierSnapshots(context: Sources, named: NamedVolume): Promise<readonly Pin[]> {
  return (await earlierVolumes(context, named)).flatMap(({ retention }) =>
    retention.pins.filter(isSnapshotPin),
  );
}

/** Returns true if a retired volume must stay (invariants 2 and 3). */
export async function keepsHistory(
  context: Sources & ExpiryContext,
  record: NamedVolume,
  mode: VolumeMode,
): Promise<boolean> {
  const { directory } = context;
  const live = await directory.lookup(retiredOf(mode)?.name ?? record.name);
  const switches = live === null ? [] : await readSwitches(context, live);
  if (!switches.some(({ from }) => from === record.volume)) return false;
  const { earliest } = await readMedianTime(context, record.registerMembers);
  const { dropped } = await changeRetention(directory.registers, record, (current) =>
    current.dropped || isWanted(mode, current, earliest) ? null : asDropped(record.volume, current),
  );
  return !dropped;
}

/** Judges a retired volume by the listing and this node's clock, without a call. Only `keepsHistory` may end it. */
export function seemsToKeepHistory(
  { listing, settings }: VolumeDirectory,
  volume: VolumeId,
  nowMicros: number,
): boolean {
  const { mode } = settings.listed(volume);
  const retired = retiredOf(mode);
  if (retired === null) return false;
  const live = listing.names.get(retired.name);
  const retention = listing.retention(volume);
  if (live === null || retention === null || !isWanted(mode, retention, nowMicros)) return false;
  return switchesOf(settings.listed(live.volume).mode).some(({ from }) => from === volume);
}

/** Returns the listed record of a retired volume, or null for any other. */
export function listedRetired(
  { listing, records, settings }: VolumeDirectory,
  volume: VolumeId,
): NamedVolume | null {
  const isRetired = retiredOf(settings.listed(volume).mode) !== null;
  return isRetired && listing.retention(volume)?.dropped === false ? records.cached.get(volume) : null;
}

function isWanted(
  mode: VolumeMode | undefined,
  { dropped, pins, windowMs }: RetentionValue,
  nowMicros: number,
): boolean {
  const lostNameMicros = namingOf(mode)?.periods.at(-1)?.to?.micros ?? 0;
  return !dropped && (pins.some(isSnapshotPin) || nowMicros < lostNameMicros + windowMs * 1_000);
}

/**
 * Finds the clones behind a parent's pins, and removes the pins that no clone needs.
 *
 * Invariants
 * 1. A group's pin is removed only after a change of the group's register has left it without members.
 * 2. A clone counts as abandoned only if a quorum read finds no record of it. Its creator has then stalled, and
 *    pinned it after it was cleaned up.
 */
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { RetentionValue } from '../../../src/register/values.ts';
import type { NamedVolume, VolumeDirectory } from '../../cluster/io/directory.ts';
import { readRetention } from '../../cluster/io/volume-registers.ts';
import { childOf, clonePin, groupOf, groupPin, isGroupPin, type Pin, unpin } from './pins.ts';

/** Returns the clones that a pin keeps, including dropped ones that are not cleaned up yet. */
export async function clonesOf({ cloneGroups }: VolumeDirectory, pin: Pin): Promise<readonly VolumeId[]> {
  return isGroupPin(pin) ? cloneGroups.read(groupOf(pin)) : [childOf(pin)];
}

/**
 * Releases the branch point of a clone through which nothing reads any more. `parent` is null if it is gone. Returns
 * false if the parent's pins stay as they are, because other clones share the clone's.
 */
export async function releaseClone(
  directory: VolumeDirectory,
  parent: NamedVolume | null,
  { volume, cloneGroup }: RetentionValue,
): Promise<boolean> {
  const own = clonePin(volume);
  if (cloneGroup !== undefined && (await leaveGroup(directory, parent, cloneGroup, [volume]))) {
    const pins = parent === null ? [] : (await readRetention(directory.registers, parent)).pins;
    if (!pins.some(({ name }) => name === own)) return false;
  }
  // A clone that found its group closed has its own pin too.
  if (parent !== null) await unpin(directory.registers, parent, own);
  return true;
}

/**
 * Removes the pins of a dropped volume that keep only abandoned clones. Returns a clone that still needs the volume,
 * or null if its pins have changed. `hasRecord` may wrongly return false.
 */
export async function releaseAbandoned(
  directory: VolumeDirectory,
  parent: NamedVolume,
  pins: readonly Pin[],
  hasRecord: (volume: VolumeId) => boolean,
): Promise<VolumeId | null> {
  let needing: VolumeId | null = null;
  let isChanged = false;
  for (const pin of pins) {
    const clones = await clonesOf(directory, pin);
    needing = clones.findLast(hasRecord) ?? (await firstWithRecord(directory, clones));
    if (needing !== null) continue;
    isChanged = true;
    if (isGroupPin(pin)) await leaveGroup(directory, parent, groupOf(pin), clones);
    else await unpin(directory.registers, parent, pin.name);
  }
  return isChanged ? null : needing;
}

/** Returns true if the group still has members. Otherwise it removes the group's pin, and retires the group. */
async function leaveGroup(
  directory: VolumeDirectory,
  parent: NamedVolume | null,
  group: VolumeId,
  leaving: readonly VolumeId[],
): Promise<boolean> {
  const { cloneGroups, records, registers } = directory;
  let others = await cloneGroups.remove(group, leaving);
  if (others.length > 0 && (await firstWithRecord(directory, others)) === null)
    others = await cloneGroups.remove(group, others);
  if (others.length > 0) return true;
  if (parent !== null) await unpin(registers, parent, groupPin(group));
  await records.giveUp(group);
  return false;
}

async function firstWithRecord(
  { records }: VolumeDirectory,
  clones: readonly VolumeId[],
): Promise<VolumeId | null> {
  for (const clone of clones) if ((await records.read(clone)) !== null) return clone;
  return null;
}

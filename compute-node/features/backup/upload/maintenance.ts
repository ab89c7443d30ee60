/**
 * Performs a backup's maintenance: snapshot copies, new bases, log merges, trial restores and deletions.
 * src/backup/maintenance.ts decides what is due.
 *
 * Invariant: nothing is deleted until its replacement has been read from the store.
 */
import type { Piece } from '../../../../src/backup/piece.ts';
import { type Expiry, expiryOf, isBaseDue, mergeable } from '../../../../src/backup/maintenance.ts';
import { isTidemarkError } from '../../../../src/base/errors.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import type { VolumeFacts } from '../archive/label.ts';
import type { VolumeArchive } from '../archive/volume-archive.ts';
import { type BackupTenure, hasHole, lacksOnlyOpenings } from './repair.ts';

/** Returns the LSNs of snapshots from before the backup began or inside a gap. The log covers later ones. */
export function missingSnapshots({ inventory, backlog }: BackupTenure): readonly Lsn[] {
  const lsns = new Set(inventory.label.snapshots.map(({ lsn }) => lsn));
  return [...lsns].filter(
    (value) => value <= backlog.start.lsn && !inventory.catalogue.covers({ by: 'lsn', value }),
  );
}

/** Lists the pieces again and logs any loss. Returns the damaged pieces that the store still has. */
export async function relist({ inventory, context, log }: BackupTenure): Promise<readonly Piece[]> {
  const before = inventory.catalogue.ranges;
  const damaged = await inventory.relist();
  const { ranges } = inventory.catalogue;
  const lost = before.filter(
    ({ from, to }) => !ranges.some((range) => range.from.lsn <= from.lsn && to.lsn <= range.to.lsn),
  );
  if (lost.length > 0)
    context.logger.log('error', 'part of the backup is missing from the store', {
      name: log.name,
      had: lost,
      has: ranges,
    });
  return damaged;
}

/** Returns true if the store still lists every piece and none has expired. It takes one request. */
export async function isUnchanged({ inventory, context }: BackupTenure): Promise<boolean> {
  const { archive, catalogue, label } = inventory;
  const listed = new Set((await archive.pieces()).map(({ name }) => name));
  const snapshots = label.snapshots.map(({ lsn }) => lsn);
  const expired = expiryOf(catalogue, await context.retention.horizon(), snapshots)?.expired ?? [];
  return expired.length === 0 && catalogue.pieces.every(({ name }) => listed.has(name));
}

export async function copySnapshots(epoch: BackupTenure): Promise<void> {
  for (const lsn of missingSnapshots(epoch))
    epoch.inventory.add(await epoch.copies.all('snapshot', { lsn, micros: 0 }));
}

export async function copyBaseIfDue(epoch: BackupTenure): Promise<void> {
  const { clock, limits } = epoch.context;
  // No repair looks behind the newest base, so a hole would become a gap. Its repair starts another round.
  if (hasHole(epoch) || epoch.backlog.hasHole) return;
  // The wall clock is good enough here: an early base deletes nothing.
  const horizonMicros = clock.now().wallMicros - limits.keepMs * 1_000;
  if (isBaseDue(epoch.inventory.catalogue, horizonMicros, limits)) await copyBase(epoch);
}

export async function mergeLogs(epoch: BackupTenure): Promise<void> {
  const { inventory, context } = epoch;
  for (const group of mergeable(inventory.catalogue, context.limits)) {
    const logs: Uint8Array[] = [];
    for (const piece of group) {
      if (!(await isReadable(epoch, piece, async () => logs.push(await inventory.archive.readLog(piece)))))
        return;
    }
    const { from, level } = group[0] as Piece;
    const { to } = group.at(-1) as Piece;
    inventory.add(await inventory.archive.putLog({ from, to, level: level + 1 }, Buffer.concat(logs)));
    await inventory.delete(group);
  }
}

/** Deletes expired pieces. The `damaged` pieces are not in the catalogue and expire with their neighbours. */
export async function deleteExpired(
  epoch: BackupTenure,
  facts: VolumeFacts,
  damaged: readonly Piece[],
): Promise<void> {
  const { inventory } = epoch;
  const snapshots = facts.snapshots.map(({ lsn }) => lsn);
  const expiry = expiryOf(inventory.catalogue, await epoch.context.retention.horizon(), snapshots);
  if (expiry === null) return;
  const { base, expired } = expiry;
  const readBase = async (): Promise<void> => {
    for await (const _ of inventory.archive.readCopy(base));
  };
  if (expired.length > 0 && !(await isReadable(epoch, base, readBase))) return;
  // A newer primary may have snapshots that this node does not know, so confirm the epoch first.
  await epoch.log.confirmReadable();
  await inventory.delete([...expired, ...damaged.filter(({ to }) => to.lsn < base.to.lsn)]);
  await deleteExpiredParts(inventory.archive, expiry, snapshots);
}

export async function deleteExpiredParts(
  archive: VolumeArchive,
  { base, kept }: Expiry,
  snapshots: readonly Lsn[],
): Promise<void> {
  const copied = new Set([...kept].filter(({ kind }) => kind !== 'log').map(({ to }) => to.lsn));
  await archive.deleteParts((lsn) => lsn < base.to.lsn && !copied.has(lsn) && !snapshots.includes(lsn));
}

export async function verify(epoch: BackupTenure, readsAll: boolean): Promise<void> {
  const { context, inventory, log } = epoch;
  const trial = context.tryRestore(inventory.archive.place, readsAll);
  const { problem, damaged } = await trial.catch((error: unknown) => {
    // A local problem would also fail an immediate retry, so record it and wait for the next trial.
    if (!isTidemarkError(error) || error.code === 'UNAVAILABLE' || error.code === 'INTERRUPTED') throw error;
    return { problem: `the trial restore could not run: ${error.message}`, damaged: null };
  });
  // Damaged pieces leave a hole, which is repaired like any other. A problem that persists after one new base
  // is in the volume itself.
  if (damaged !== null && damaged.length > 0) await inventory.distrust(damaged);
  else if (damaged !== null && problem !== null && problem !== inventory.label.verified?.problem)
    await copyBase(epoch);
  if (problem !== null) context.logger.log('error', 'a trial restore failed', { name: log.name, problem });
  await inventory.relabel({ verified: { atMicros: context.clock.now().wallMicros, problem } });
}

async function copyBase(epoch: BackupTenure): Promise<void> {
  const { inventory, copies, backlog } = epoch;
  const { durable } = backlog;
  // A base at an opening that no piece leads to would leave a gap.
  const at = lacksOnlyOpenings(epoch, durable.lsn) ? (inventory.newest ?? durable) : durable;
  inventory.add(await copies.all('base', at, durable.lsn));
}

async function isReadable(epoch: BackupTenure, piece: Piece, read: () => Promise<unknown>): Promise<boolean> {
  try {
    await read();
    return true;
  } catch (error) {
    if (!isTidemarkError(error, 'CORRUPT')) throw error;
    // An earlier primary may have merged the piece since it was listed. The new listing reports a real loss.
    await relist(epoch);
    if (!epoch.inventory.catalogue.pieces.some(({ name }) => name === piece.name)) return false;
    epoch.context.logger.log('warn', 'a piece of the backup cannot be read', { name: epoch.log.name, error });
    await epoch.inventory.distrust([piece.name]);
    return false;
  }
}

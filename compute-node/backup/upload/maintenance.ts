/**
 * Performs a backup's maintenance: snapshot copies, new bases, log merges, trial restores and deletions.
 * src/backup/maintenance.ts decides what is due.
 *
 * Invariant: nothing is deleted until its replacement has been read from the store.
 */
import type { Piece } from '../../../src/backup/piece.ts';
import { expiryOf, isBaseDue, mergeable } from '../../../src/backup/maintenance.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import type { VolumeFacts } from '../archive/label.ts';
import type { BackupTerm } from './repair.ts';

/** Returns the LSNs of snapshots from before the backup began or inside a gap. The log covers later ones. */
export function missingSnapshots({ holdings, backlog }: BackupTerm): readonly Lsn[] {
  const lsns = new Set(holdings.label.snapshots.map(({ lsn }) => lsn));
  return [...lsns].filter(
    (value) => value <= backlog.start.lsn && !holdings.catalogue.covers({ by: 'lsn', value }),
  );
}

/** Lists the pieces again and logs any loss. Returns the damaged pieces that the store still has. */
export async function relist({ holdings, context, log }: BackupTerm): Promise<readonly Piece[]> {
  const before = holdings.catalogue.spans;
  const damaged = await holdings.relist();
  const { spans } = holdings.catalogue;
  const lost = before.filter(
    ({ from, to }) => !spans.some((span) => span.from.lsn <= from.lsn && to.lsn <= span.to.lsn),
  );
  if (lost.length > 0)
    context.logger.log('error', 'part of the backup is missing from the store', {
      name: log.name,
      had: lost,
      has: spans,
    });
  return damaged;
}

export async function copySnapshots(term: BackupTerm): Promise<void> {
  for (const lsn of missingSnapshots(term))
    term.holdings.add(await term.copies.all('snapshot', { lsn, micros: 0 }));
}

export async function copyBaseIfDue(term: BackupTerm): Promise<void> {
  const { clock, limits } = term.context;
  // The wall clock is good enough here: an early base deletes nothing.
  const horizonMicros = clock.now().wallMicros - limits.keepMs * 1_000;
  if (isBaseDue(term.holdings.catalogue, horizonMicros, limits)) await copyBase(term);
}

export async function mergeLogs(term: BackupTerm): Promise<void> {
  const { holdings, context } = term;
  for (const group of mergeable(holdings.catalogue, context.limits)) {
    const logs: Uint8Array[] = [];
    for (const piece of group) {
      if (!(await isReadable(term, piece, async () => logs.push(await holdings.archive.readLog(piece)))))
        return;
    }
    const { from, level } = group[0] as Piece;
    const { to } = group.at(-1) as Piece;
    holdings.add(await holdings.archive.putLog({ from, to, level: level + 1 }, Buffer.concat(logs)));
    await holdings.delete(group);
  }
}

/** Deletes expired pieces. The `damaged` pieces are not in the catalogue and expire with their neighbours. */
export async function deleteExpired(
  term: BackupTerm,
  facts: VolumeFacts,
  damaged: readonly Piece[],
): Promise<void> {
  const { holdings } = term;
  const snapshots = facts.snapshots.map(({ lsn }) => lsn);
  const expiry = expiryOf(holdings.catalogue, await term.context.retention.horizon(), snapshots);
  if (expiry === null) return;
  const { base, expired, kept } = expiry;
  const readBase = async (): Promise<void> => {
    for await (const _ of holdings.archive.readCopy(base));
  };
  if (expired.length > 0 && !(await isReadable(term, base, readBase))) return;
  // A newer primary may have snapshots that this node does not know, so confirm the epoch first.
  await term.log.confirmReadable();
  await holdings.delete([...expired, ...damaged.filter(({ to }) => to.lsn < base.to.lsn)]);
  const copied = new Set([...kept].filter(({ kind }) => kind !== 'log').map(({ to }) => to.lsn));
  await holdings.archive.deleteParts(
    (lsn) => lsn < base.to.lsn && !copied.has(lsn) && !snapshots.includes(lsn),
  );
}

export async function verify(term: BackupTerm, readsAll: boolean): Promise<void> {
  const { context, holdings, log } = term;
  const trial = context.tryRestore(holdings.archive.place, readsAll);
  const { problem, damaged } = await trial.catch((error: unknown) => {
    // A local problem would also fail an immediate retry, so record it and wait for the next trial.
    if (!isTidemarkError(error) || error.code === 'UNAVAILABLE' || error.code === 'INTERRUPTED') throw error;
    return { problem: `the trial restore could not run: ${error.message}`, damaged: null };
  });
  // Damaged pieces leave a hole, which is repaired like any other. A problem that persists after one new base
  // is in the volume itself.
  if (damaged !== null && damaged.length > 0) await holdings.distrust(damaged);
  else if (damaged !== null && problem !== null && problem !== holdings.label.verified?.problem)
    await copyBase(term);
  if (problem !== null) context.logger.log('error', 'a trial restore failed', { name: log.name, problem });
  await holdings.relabel({ verified: { atMicros: context.clock.now().wallMicros, problem } });
}

async function copyBase({ holdings, copies, backlog }: BackupTerm): Promise<void> {
  holdings.add(await copies.all('base', backlog.durable));
}

async function isReadable(term: BackupTerm, piece: Piece, read: () => Promise<unknown>): Promise<boolean> {
  try {
    await read();
    return true;
  } catch (error) {
    if (!isTidemarkError(error, 'CORRUPT')) throw error;
    term.context.logger.log('warn', 'a piece of the backup cannot be read', { name: term.log.name, error });
    await term.holdings.distrust([piece.name]);
    return false;
  }
}

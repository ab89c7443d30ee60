/**
 * Repairs the hole between a backup's newest restorable state and the start of the backlog. A hole follows an
 * opening, a failover, a backtrack or a store outage. The repair uses the best source still available: the
 * commits themselves, else the changed pages, else a new base.
 */
import type { Piece, State } from '../../../src/backup/piece.ts';
import { openingOf, runsAround } from '../../../src/backup/states.ts';
import { StepWriter } from '../../../src/backup/steps.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { isSealed } from '../../../src/log/run.ts';
import type { AdministeredLog } from '../../log/volume-log.ts';
import type { Backlog } from './backlog.ts';
import type { BackupContext } from './context.ts';
import type { BackupInventory } from './inventory.ts';
import type { PageCopies } from './page-copies.ts';
import { pullCommits } from './pull-log.ts';

/** The components of one epoch's backup. They exist once the store has responded. */
export interface BackupTenure {
  readonly context: BackupContext;
  readonly log: AdministeredLog;
  readonly backlog: Backlog;
  readonly inventory: BackupInventory;
  readonly copies: PageCopies;
}

export function hasHole({ inventory, backlog }: BackupTenure): boolean {
  return inventory.newest === null || inventory.newest.lsn < backlog.start.lsn;
}

export async function repair(epoch: BackupTenure): Promise<void> {
  while (hasHole(epoch)) {
    const from = epoch.inventory.newest;
    const to = otherSide(epoch, from);
    const exact = from === null ? null : await bridge(epoch, from, to);
    epoch.inventory.add(exact ?? (await leap(epoch, from, to)));
  }
}

/** Returns the state at which the hole ends and the log resumes. */
function otherSide({ inventory, backlog }: BackupTenure, from: State | null): State {
  const { start } = backlog;
  const next = inventory.catalogue.pieces.find(
    (piece) => piece.kind === 'log' && piece.from.lsn > (from?.lsn ?? -1),
  );
  return next !== undefined && next.from.lsn < start.lsn ? next.from : start;
}

/** Fills part of the hole without losing a state. Returns null if the data is no longer available. */
async function bridge(epoch: BackupTenure, from: State, to: State): Promise<Piece | null> {
  const { context, log, inventory, copies } = epoch;
  const { run, next } = runsAround(log.past.manifest.runs, from.lsn);
  if (run === undefined) return null;
  const steps = new StepWriter();
  let reached = from;
  if (next !== undefined && from.lsn === run.lastLsn) {
    // Sealed runs may have been merged, so their original parents are no longer known.
    if (isSealed(next)) return null;
    reached = openingOf(next);
    const isBacktrack = next.parent?.lsn !== from.lsn;
    if (isBacktrack) return unlessUnknown(copies.differing('rewind', from, reached));
    steps.add({ ...reached, changes: [] });
  } else if (!isSealed(run)) {
    const throughLsn = Math.min(to.lsn, run.lastLsn ?? to.lsn) as Lsn;
    for await (const step of pullCommits(context, log, from.lsn, throughLsn)) {
      reached = step;
      if (steps.add(step).sizeBytes >= context.limits.pieceBytes) break;
    }
  }
  return reached === from ? null : inventory.archive.putLog({ from, to: reached, level: 0 }, steps.bytes);
}

/** Skips the whole hole with a page copy. The states inside the hole cannot be restored. */
async function leap(
  { context, log, backlog, copies }: BackupTenure,
  from: State | null,
  to: State,
): Promise<Piece> {
  const piece =
    (from === null ? null : await unlessUnknown(copies.differing('jump', from, to))) ??
    (await unlessUnknown(copies.all('base', to))) ??
    (await copies.all('base', backlog.durable));
  if (from !== null) {
    const gap = { name: log.name, afterLsn: from.lsn, beforeLsn: piece.to.lsn };
    context.logger.log('warn', 'the backup has a gap: points in time inside it cannot be restored', gap);
  }
  return piece;
}

/** Returns null if the storage nodes no longer have the data, or take too long to find it. */
function unlessUnknown(copy: Promise<Piece>): Promise<Piece | null> {
  return copy.catch((error: unknown) => {
    if (isTidemarkError(error, 'GONE') || isTidemarkError(error, 'NO_QUORUM')) return null;
    throw error;
  });
}

/**
 * Repairs the hole between a backup's newest restorable state and the start of the backlog. A hole follows a
 * failover, a backtrack, a large commit or a store outage. The repair uses the best source still available: the
 * commits themselves, else the changed pages, else a new base. Openings alone leave no hole: they are uploaded
 * with the next commit.
 */
import { notePassingBuffers } from '../../../../src/adapters/process-memory.ts';
import type { Piece, State } from '../../../../src/backup/piece.ts';
import { isOnlyReopened, openingOf, openingsAfter, runsAround } from '../../../../src/backup/states.ts';
import { StepWriter } from '../../../../src/backup/steps.ts';
import { orElse } from '../../../../src/base/errors.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { isSealed, lastStateOf, type Run } from '../../../../src/log/run.ts';
import { ANY_TIME } from '../../../../src/timeline/resolve-point-in-time.ts';
import { durableEndOf, sclFor } from '../../../log/read/durable-end.ts';
import { findCommit } from '../../../log/read/io/find-commit.ts';
import type { AdministeredLog } from '../../../log/volume-log.ts';
import type { Backlog, LogBatch } from './backlog.ts';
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
  /** Returns true if openings must be uploaded even though no commit follows them. */
  readonly wantsOpenings: () => boolean;
}

export function hasHole(epoch: BackupTenure): boolean {
  const { newest, label } = epoch.inventory;
  const { lsn } = epoch.backlog.start;
  if (newest === null) return true;
  if (newest.lsn >= lsn) return false;
  const hasLaterSnapshot = label.snapshots.some((snapshot) => snapshot.lsn > newest.lsn);
  return hasLaterSnapshot || epoch.wantsOpenings() || !lacksOnlyOpenings(epoch, lsn);
}

/** Returns true if the state at `lsn` is not in the backup, but shows the pages of the newest one that is. */
export function lacksOnlyOpenings({ inventory: { newest }, log }: BackupTenure, lsn: Lsn): boolean {
  return newest !== null && newest.lsn < lsn && isOnlyReopened(log.past.manifest.runs, newest, lsn);
}

/** Extends the batch back to the backup's newest state, if only openings lie between them. */
export function withOpenings(epoch: BackupTenure, batch: LogBatch): LogBatch {
  const { newest } = epoch.inventory;
  if (newest === null || !lacksOnlyOpenings(epoch, batch.from.lsn)) return batch;
  const openings = openingsBetween(epoch, newest, batch.from);
  return { from: newest, to: batch.to, steps: Buffer.concat([openings.steps, batch.steps]) };
}

function openingsBetween({ log }: BackupTenure, from: State, through: State): LogBatch {
  const openings = openingsAfter(log.past.manifest.runs, from).filter(({ lsn }) => lsn <= through.lsn);
  const steps = new StepWriter();
  for (const opening of openings) steps.add({ ...opening, changes: [] });
  return { from, to: openings.at(-1) ?? from, steps: steps.bytes };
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
  const openings = openingsBetween(epoch, from, to);
  if (openings.to !== from)
    return inventory.archive.putLog({ from, to: openings.to, level: 0 }, openings.steps);
  if (next !== undefined && from.lsn === lastStateOf(run)) {
    // This is a backtrack. A sealed run may have been merged, so the state that it began with may be gone.
    return isSealed(next) ? null : unlessUnknown(copies.differing('rewind', from, openingOf(next)));
  }
  const steps = new StepWriter();
  let reached = from;
  if (!isSealed(run)) {
    let throughLsn = Math.min(to.lsn, lastStateOf(run) ?? to.lsn) as Lsn;
    const { maxPulledRecords } = context.limits;
    if (throughLsn - from.lsn > maxPulledRecords) {
      const end = await stretchEnd(epoch, run, from.lsn, throughLsn);
      if (end === null) return null;
      if (end.lsn - from.lsn > maxPulledRecords) return unlessUnknown(copies.differing('rewind', from, end));
      throughLsn = end.lsn;
    }
    for await (const step of pullCommits(context, log, from.lsn, throughLsn)) {
      reached = step;
      if (steps.add(step).sizeBytes >= context.limits.pieceBytes) break;
    }
  }
  notePassingBuffers(steps.sizeBytes);
  return reached === from ? null : inventory.archive.putLog({ from, to: reached, level: 0 }, steps.bytes);
}

/**
 * Returns the last commit that ends within `maxPulledRecords` after `afterLsn`. If there is none, the next commit
 * is large, and a binary search up to `throughLsn` finds its end.
 */
async function stretchEnd(
  { context, log }: BackupTenure,
  run: Run,
  afterLsn: Lsn,
  throughLsn: Lsn,
): Promise<State | null> {
  const { clients, links, clock, timers, limits } = context;
  const options = { clients, clusterId: links.clusterId, clock, timers };
  const end = durableEndOf(log);
  const newestThrough = async (lsn: number): Promise<State | null> => {
    const bounds = { run: run.id, throughLsn: lsn as Lsn, throughMicros: ANY_TIME };
    const commit = await findCommit(options, end.manifest, bounds, (pg) => sclFor(end, run, pg, lsn as Lsn));
    return commit !== null && commit.lsn > afterLsn ? commit : null;
  };
  let low = afterLsn + limits.maxPulledRecords;
  let found = (await newestThrough(low)) ?? (await newestThrough(throughLsn));
  while (found !== null && found.lsn > low + 1) {
    const middle = Math.floor((low + found.lsn) / 2);
    const earlier = await newestThrough(middle);
    if (earlier === null) low = middle;
    else found = earlier;
  }
  return found;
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
  return copy.catch(orElse(null, 'GONE', 'NO_QUORUM'));
}

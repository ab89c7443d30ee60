/**
 * Purges the stores (adapters/leveldb-files/table-purge.ts) when the disk is short. LevelDB's own compactions need
 * the writes that a short disk refuses, and the reclaimer knows only large deletions since the start.
 *
 * A purge goes on slowly for a while after the shortage has ended, or the next few writes would cause another one.
 */
import type { TablePurge } from '../../adapters/leveldb-files/table-purge.ts';
import { REST_PER_WORK } from './pacer.ts';
import type { Scheduler, Steps } from './scheduler.ts';

const INTERVAL_MS = 2_000;
/** A purge ends this long after the shortage at the latest, because new writes keep deleting a little. */
const AFTER_SHORTAGE_MS = 600_000;
/** Writes wait for a compaction, and catch up in this pause. */
const STEP_PAUSE_MS = 100;

/** The list grows when the store is divided. */
type Purges = readonly Pick<TablePurge, 'step'>[];

export function addPurger(jobs: Scheduler, purges: Purges): void {
  jobs.add(steps(jobs, purges));
}

async function* steps(jobs: Scheduler, purges: Purges): Steps {
  let untilMs = Number.NEGATIVE_INFINITY;
  let pauseMs = INTERVAL_MS;
  for (;;) {
    yield pauseMs;
    pauseMs = INTERVAL_MS;
    const { nowMs: startedMs, isShort } = jobs;
    if (isShort) untilMs = startedMs + AFTER_SHORTAGE_MS;
    if (startedMs > untilMs || !jobs.idleness.isIdle || !jobs.hasRoomToCompact) continue;
    let isFinished = true;
    for (const purge of purges) if (!jobs.isStopped && (await purge.step())) isFinished = false;
    if (isFinished) untilMs = startedMs;
    else pauseMs = STEP_PAUSE_MS + (isShort ? 0 : (jobs.nowMs - startedMs) * REST_PER_WORK.some);
  }
}

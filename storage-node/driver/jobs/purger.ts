/**
 * Purges the stores (adapters/leveldb-files/table-purge.ts) when the disk is short, or when an idle node has much garbage.
 * LevelDB's own compactions need writes, and the reclaimer knows only large deletions since the start.
 *
 * A purge goes on slowly for a while after the shortage has ended, or the next few writes would cause another one.
 */
import { MIB } from '../../../src/base/limits.ts';
import type { SpaceUse } from '../../../src/messages/status.ts';
import type { TablePurge } from '../../adapters/leveldb-files/table-purge.ts';
import { REST_PER_WORK } from './pacer.ts';
import type { JobScheduler, Steps } from './scheduler.ts';

const INTERVAL_MS = 2_000;
/** A purge ends this long after the shortage at the latest, because new writes keep deleting a little. */
const AFTER_SHORTAGE_MS = 600_000;
/** Writes wait for a compaction, and catch up in this pause. */
const STEP_PAUSE_MS = 100;
/** A purge begins once the garbage has grown by this much since the last one, and by this share of the pages. */
const GARBAGE_BYTES = 6 * MIB;
const GARBAGE_SHARE = 1 / 4;

/** The list grows when the store is divided. */
type Purges = readonly Pick<TablePurge, 'step'>[];

export function addPurger(jobs: JobScheduler, purges: Purges, readUse: () => SpaceUse): void {
  jobs.add(steps(jobs, purges, readUse));
}

async function* steps(jobs: JobScheduler, purges: Purges, readUse: () => SpaceUse): Steps {
  /** The least garbage since the last purge. No purge frees the store's overhead. */
  let leftBytes = 0;
  let untilMs = Number.NEGATIVE_INFINITY;
  let pauseMs = INTERVAL_MS;
  for (;;) {
    yield pauseMs;
    pauseMs = INTERVAL_MS;
    const { nowMs: startedMs, isShort } = jobs;
    const { garbageBytes, liveBytes, historyBytes } = readUse();
    leftBytes = Math.min(leftBytes, garbageBytes);
    const isWasteful =
      garbageBytes - leftBytes >= Math.max(GARBAGE_BYTES, (liveBytes + historyBytes) * GARBAGE_SHARE);
    if (isShort || isWasteful) untilMs = startedMs + AFTER_SHORTAGE_MS;
    if (startedMs > untilMs || !jobs.idleness.isIdle || !jobs.hasRoomToCompact) continue;
    let isFinished = true;
    for (const purge of purges) if (!jobs.isStopped && (await purge.step())) isFinished = false;
    if (isFinished) [untilMs, leftBytes] = [startedMs, garbageBytes];
    else pauseMs = STEP_PAUSE_MS + (isShort ? 0 : (jobs.nowMs - startedMs) * REST_PER_WORK.some);
  }
}

/**
 * Erases the bytes of deleted volumes from the node's files within a deadline, however busy or idle the node is.
 *
 * Invariants
 * 1. A whole pass begins after every deletion of a segment. Nothing records what is left to erase, so a pass also
 *    follows every start on an existing directory.
 * 2. Without either, the eraser does no I/O.
 */
import type { Logger } from '../../src/adapters/logger.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import type { MoveConditions } from '../adapters/file-collector.ts';
import type { SegmentTable } from '../core/segment/segment-table.ts';
import { REST_PER_WORK } from './jobs/pacer.ts';
import type { JobScheduler, Steps } from './jobs/scheduler.ts';

/** A pass waits for this share of the deadline, so that it serves many drops. */
const WAIT_SHARE = 1 / 4;
/** From this share of the deadline on, a pass rests only as long as it works. */
const HURRY_SHARE = 1 / 2;
/** The deadline may have passed while the node was down, so the first pass waits only for it to catch up. */
const MAX_START_WAIT_MS = 300_000;
/** The eraser looks for deletions after this share of the deadline, or after MAX_POLL_MS. */
const POLL_SHARE = 1 / 20;
const MAX_POLL_MS = 60_000;
const LATE =
  'the erasure of deleted volumes has missed its deadline, and goes on: check the disk and its free space, or raise --erase-within';

/** Yields after each step, and returns false if it had to leave something. */
export type ErasurePass = AsyncGenerator<void, boolean>;

interface EraserOptions {
  readonly withinMs: number;
  readonly isNewDirectory: boolean;
  readonly core: {
    readonly isReady: boolean;
    readonly segments: Pick<SegmentTable, 'deletions' | 'goneVolumes'>;
  };
  readonly pass: (isGone: (volume: VolumeId) => boolean, conditions: MoveConditions) => ErasurePass;
  readonly logger: Pick<Logger, 'log'>;
}

export function addEraser(jobs: JobScheduler, options: EraserOptions): void {
  jobs.add(steps(jobs, options), { mayHang: true });
}

async function* steps(jobs: JobScheduler, options: EraserOptions): Steps {
  const { withinMs, core, pass, logger } = options;
  // The eraser rests between two steps of a pass, according to its deadline, and never within one.
  const conditions: MoveConditions = { spareBytes: jobs.spareBytes, pause: async () => {} };
  const soonMs = Math.min(withinMs * WAIT_SHARE, MAX_START_WAIT_MS);
  // `sinceMs` is the time of the oldest deletion that a pass is for.
  let next = options.isNewDirectory ? null : { sinceMs: jobs.nowMs, atMs: jobs.nowMs + soonMs };
  let current: { readonly sinceMs: number; readonly pass: ErasurePass } | null = null;
  let seenDeletions = 0;
  let hasWarned = false;
  for (;;) {
    const startedMs = jobs.nowMs;
    if (core.segments.deletions !== seenDeletions)
      next ??= { sinceMs: startedMs, atMs: startedMs + withinMs * WAIT_SHARE };
    seenDeletions = core.segments.deletions;
    if (current === null && next !== null && startedMs >= next.atMs && core.isReady) {
      current = { sinceMs: next.sinceMs, pass: pass(core.segments.goneVolumes(), conditions) };
      next = null;
    }
    const sinceMs: number = (current ?? next)?.sinceMs ?? startedMs;
    if (!hasWarned && startedMs > sinceMs + withinMs) {
      hasWarned = true;
      logger.log('warn', LATE, { withinMs });
    }
    if (current === null || !jobs.hasRoomToCompact) {
      yield Math.min(withinMs * POLL_SHARE, MAX_POLL_MS);
      continue;
    }

    const { done, value: isComplete } = await current.pass.next();
    if (done) {
      current = null;
      if (isComplete) {
        hasWarned = false;
        logger.log('info', 'erased the deleted volumes', { afterMs: Math.round(jobs.nowMs - sinceMs) });
      } else next = { sinceMs, atMs: jobs.nowMs + soonMs };
    }
    const tookMs = jobs.nowMs - startedMs;
    const untilHurryMs = sinceMs + withinMs * HURRY_SHARE - jobs.nowMs;
    yield Math.max(tookMs, Math.min(tookMs * REST_PER_WORK.some, untilHurryMs));
  }
}

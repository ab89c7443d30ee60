/**
 * Reads the primary region's log for the secondary region. It reads from the storage nodes, one bounded response at
 * a time, so a slow or absent region costs neither memory nor commit time.
 *
 * Invariants
 * 1. Only durable records are sent, and only if the requested start is a state in this volume's history.
 * 2. The GC horizon is held back only while the secondary region makes progress or has caught up.
 */
import type { State } from '../../../src/backup/piece.ts';
import { openingOf, runsAround } from '../../../src/backup/states.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import { MIB } from '../../../src/base/limits.ts';
import {
  encodeHistoryRecords,
  type HistoryRecord,
  historyRecordBytes,
} from '../../../src/log/history-records.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { lastStateOf, type Run } from '../../../src/log/run.ts';
import { type DurableEnd, durableEndOf } from '../../log/read/durable-end.ts';
import { HistoryPuller } from '../../log/read/io/pull-history.ts';
import { READER_EXPIRY_MS } from '../../log/write/io/floor-keeper.ts';
import type { RegionLink } from '../link/link.ts';
import { type Opening, type RegionReply, ROLLED_BACK } from '../link/messages.ts';
import { hasShown, isSameData } from '../link/history.ts';
import { targetOf } from './backtrack-check.ts';

/** The name under which the secondary region holds back the GC horizon. */
export const LOG_READER = 'secondary region';
/** A response stops growing once it has reached this size. The last read from storage may exceed it. */
const REPLY_BYTES = 4 * MIB;
const MAX_OPENINGS = 100;

type Pulled = Partial<Pick<RegionReply, 'bytes' | 'openings' | 'gone'>>;

export class LogSource {
  readonly #link: RegionLink;
  /** The puller of the previous response. It may already have records for the next one. */
  #puller: HistoryPuller | null = null;
  #heldLsn = -1;

  constructor(link: RegionLink) {
    this.#link = link;
  }

  /** Resolves when there is a log after `lsn`, or after `timeoutMs`. */
  async waitBeyond(lsn: Lsn, timeoutMs: number): Promise<void> {
    const { log } = this.#link;
    const leave = log.onVdl(() => this.#link.notify());
    await this.#link.until(() => log.vdl !== lsn, timeoutMs).finally(leave);
  }

  async read(after: State): Promise<Pulled> {
    const { log } = this.#link;
    const end = durableEndOf(log);
    if (!hasShown(end.manifest, end.lsn, after)) return { gone: ROLLED_BACK };
    if (after.lsn > this.#heldLsn || after.lsn === end.lsn)
      log.past.holdReadPoint(LOG_READER, after.lsn, READER_EXPIRY_MS);
    this.#heldLsn = Math.max(this.#heldLsn, after.lsn);
    try {
      const run = runsAround(end.manifest.runs, after.lsn).run as Run;
      const { records, isComplete } = await this.#records(end, run, after.lsn);
      return {
        bytes: encodeHistoryRecords(records),
        openings: isComplete ? this.#openingsAfter(end, run) : [],
      };
    } catch (error) {
      if (!isTidemarkError(error, 'GONE')) throw error;
      return { gone: "the commits that the copy lacks have left the primary region's history window" };
    }
  }

  async #records(
    end: DurableEnd,
    run: Run,
    afterLsn: Lsn,
  ): Promise<{ records: HistoryRecord[]; isComplete: boolean }> {
    const { clients, links, clock, timers, directory } = this.#link.context;
    const options = {
      clients,
      clusterId: links.clusterId,
      clock,
      timers,
      lal: directory.cluster.constants.lal,
    };
    const puller =
      this.#puller?.coveredLsn === afterLsn ? this.#puller : new HistoryPuller(options, afterLsn);
    // A repeated request may run at the same time, and must not share the puller.
    this.#puller = null;
    const throughLsn = lastStateOf(run) ?? end.lsn;
    const records: HistoryRecord[] = [];
    for (let bytes = 0; puller.coveredLsn < throughLsn && bytes < REPLY_BYTES; ) {
      for (const record of await puller.pull(end, run, throughLsn)) {
        records.push(record);
        bytes += historyRecordBytes(record);
      }
    }
    const isComplete = puller.coveredLsn >= throughLsn;
    if (!isComplete || run.lastLsn === null) this.#puller = puller;
    return { records, isComplete };
  }

  /** Returns the openings after `run`, up to the first run that has records or began with a backtrack. */
  #openingsAfter({ manifest }: DurableEnd, run: Run): Opening[] {
    const openings: Opening[] = [];
    let before = run;
    for (const next of manifest.runs.slice(manifest.runs.indexOf(run) + 1)) {
      const opening = openingOf(next);
      if (!isSameData(manifest, lastStateOf(before) as Lsn, opening.lsn))
        return [...openings, { ...opening, backtrack: targetOf(this.#link, opening.lsn) }];
      openings.push({ ...opening, backtrack: null });
      if (lastStateOf(next) !== opening.lsn || openings.length === MAX_OPENINGS) break;
      before = next;
    }
    return openings;
  }
}
